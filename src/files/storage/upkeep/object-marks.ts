/** A mark of one byte for each of millions of object numbers: a hash table in typed arrays, 9 bytes a slot. */
const slotsMin = 1_024
const loadMax = 0.75

export class ObjectMarks {
  #objects = new Float64Array(slotsMin)
  /** 0 in a free slot. */
  #marks = new Uint8Array(slotsMin)
  #count = 0

  /** 0 if the object has no mark. */
  get(object: number): number {
    return this.#marks[this.#slotOf(object)] ?? 0
  }

  /** @param mark - from 1 to 255. */
  set(object: number, mark: number): void {
    const slot = this.#slotOf(object)
    if (this.#marks[slot] === 0) this.#count++
    this.#objects[slot] = object
    this.#marks[slot] = mark
    if (this.#count > this.#marks.length * loadMax) this.#grow()
  }

  #slotOf(object: number): number {
    const mask = this.#marks.length - 1
    const mixed = Math.imul((object >>> 0) ^ Math.imul(object / 2 ** 32, 0x85eb_ca6b), 0x9e37_79b1)
    let slot = mixed >>> Math.clz32(mask)
    while (this.#marks[slot] !== 0 && this.#objects[slot] !== object) slot = (slot + 1) & mask
    return slot
  }

  #grow(): void {
    const [objects, marks] = [this.#objects, this.#marks]
    this.#objects = new Float64Array(2 * marks.length)
    this.#marks = new Uint8Array(2 * marks.length)
    this.#count = 0
    marks.forEach((mark, slot) => void (mark === 0 || this.set(objects[slot] ?? 0, mark)))
    // Frees the memory now; a full collection may be far away.
    for (const { buffer } of [objects, marks]) buffer.transfer(0)
  }
}
