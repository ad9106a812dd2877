// A process may load two copies of the package, as in a monorepo, and pass one copy's objects to the other.

/** Makes `instanceof` accept instances from every copy. The class's fields must therefore not change. */
export function shareAcrossCopies(shared: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(`ringhold.${name}`);
  Object.defineProperty(shared.prototype, brand, { value: true });
  Object.defineProperty(shared, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // An application's subclass inherits this method.
      if (this !== shared) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && brand in value;
    },
  });
}
