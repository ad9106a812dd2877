// DOM helpers. Text is always set as text and never parsed as HTML.

export function byId<E extends Element = HTMLElement>(id: string): E {
  return document.getElementById(id) as unknown as E;
}

/** Creates an element with the given attributes and children. */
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
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

/** Rebuilds a list's children from `items`, unless `data` is the same as at the previous call. */
export function fill(list: Element, data: unknown, items: () => readonly Node[]): void {
  const now = JSON.stringify(data);
  if (drawn.get(list) === now) return;
  drawn.set(list, now);
  list.replaceChildren(...items());
}

const drawn = new WeakMap<Element, string>();

/** Sets the options of a `select`, keeping the selected one if it still exists. */
export function setOptions(
  select: HTMLSelectElement,
  choices: readonly (readonly [value: string, text: string])[],
): void {
  const { value } = select;
  fill(select, choices, () => choices.map(([each, text]) => make("option", { value: each }, text)));
  if (choices.some(([each]) => each === value)) select.value = value;
}
