// List virtualization: only visible rows have elements, and a row keeps its element while it is
// visible.

export class Pool {
  #used = new Map(); // by key
  #free = [];

  /**
   * create returns a new element, which is added to container. fill renders a row into an element.
   * Every row is height pixels tall.
   */
  constructor(container, height, create, fill) {
    this.container = container;
    this.height = height;
    this.create = create;
    this.fill = fill;
  }

  /** Renders the rows of list that are visible in scroller. key returns a row's key. */
  show(scroller, list, key) {
    const first = Math.max(0, Math.floor(scroller.scrollTop / this.height) - 2);
    const last = Math.min(
      list.length,
      Math.ceil((scroller.scrollTop + scroller.clientHeight) / this.height) + 2,
    );
    const height = `${list.length * this.height}px`;
    if (this.container.style.height !== height) this.container.style.height = height;
    const previous = this.#used;
    this.#used = new Map();
    for (let i = first; i < last; i++) {
      const rowKey = key(list[i], i);
      this.#used.set(rowKey, previous.get(rowKey));
      previous.delete(rowKey);
    }
    for (const element of previous.values()) {
      element.hidden = true;
      this.#free.push(element);
    }
    let i = first;
    for (const [rowKey, old] of this.#used) {
      const element = old ?? this.#free.pop() ?? this.container.appendChild(this.create());
      this.#used.set(rowKey, element);
      element.hidden = false;
      setIfChanged(element.style, "transform", `translateY(${i * this.height}px)`);
      this.fill(element, list[i], i++);
    }
    return { first, last };
  }
}

/** Sets a property only if its value differs, because browsers do not skip redundant writes. */
export function setIfChanged(target, name, value) {
  if (target[name] !== value) target[name] = value;
}
