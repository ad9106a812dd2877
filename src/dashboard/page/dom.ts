// DOM helpers. Text is always set as text and never parsed as HTML.

/** The element of the page with that id. */
export function byId<E extends Element = HTMLElement>(id: string): E {
  return document.getElementById(id) as unknown as E;
}

/** A new element with texts and elements in it. */
export function make<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Readonly<Record<string, string>> = {},
  ...content: readonly (string | Node)[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...content);
  return element;
}

/** Sets the text only if it differs, which preserves the user's selection. */
export function say(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

/** Rebuilds a list's children if the data in `of` has changed. */
export function fill(list: Element, of: unknown, items: () => readonly Node[]): void {
  const now = JSON.stringify(of);
  if (drawn.get(list) === now) return;
  drawn.set(list, now);
  list.replaceChildren(...items());
}

const drawn = new WeakMap<Element, string>();

/** Sets the options of a `select`, keeping the selected one if it still exists. */
export function offer(
  select: HTMLSelectElement,
  choices: readonly (readonly [value: string, text: string])[],
): void {
  const { value } = select;
  fill(select, choices, () => choices.map(([each, text]) => make("option", { value: each }, text)));
  if (choices.some(([each]) => each === value)) select.value = value;
}
