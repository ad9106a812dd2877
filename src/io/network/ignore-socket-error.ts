/**
 * A no-op listener for socket errors that are followed by `close`; unhandled, they would end the process. All
 * sockets share this function, because a closure would retain its enclosing scope for the socket's lifetime.
 */
export const ignoreError = (): void => {};
