// Long lists with few elements: only what is visible has one, and a row keeps its element as long as it is visible.

export class Pool {
  #used = new Map(); // by key
  #free = [];

  /** make gives a new element, which is put into box; fill writes a row into one. All rows are height pixels high. */
  constructor(box, height, make, fill) {
    Object.assign(this, { box, height, make, fill });
  }

  /** Shows the rows that a scroller shows of a list. key names a row. */
  show(scroller, list, key) {
    const first = Math.max(0, Math.floor(scroller.scrollTop / this.height) - 2);
    const last = Math.min(
      list.length,
      Math.ceil((scroller.scrollTop + scroller.clientHeight) / this.height) + 2,
    );
    const height = `${list.length * this.height}px`;
    if (this.box.style.height !== height) this.box.style.height = height;
    const before = this.#used;
    this.#used = new Map();
    for (let i = first; i < last; i++) {
      const name = key(list[i], i);
      this.#used.set(name, before.get(name));
      before.delete(name);
    }
    for (const element of before.values()) {
      element.hidden = true;
      this.#free.push(element);
    }
    let i = first;
    for (const [name, old] of this.#used) {
      const element = old ?? this.#free.pop() ?? this.box.appendChild(this.make());
      this.#used.set(name, element);
      element.hidden = false;
      put(element.style, "transform", `translateY(${i * this.height}px)`);
      this.fill(element, list[i], i++);
    }
    return { first, last };
  }
}

/** Sets a property only if it changes, as the browser does not look whether it does. */
export function put(target, name, value) {
  if (target[name] !== value) target[name] = value;
}
