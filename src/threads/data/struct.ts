/**
 * Structs in shared memory: arrays of rows whose fields are described by a schema.
 *
 * `struct(schema)` returns a type. `Account.array(1000)` creates rows of that type, all zeros, or uses the rows already
 * in given memory, whose header is checked. A row is a small object for one index; the index is checked when the row is
 * created, and its fields are then plain properties. A cursor is a row that can be moved, for loops that would
 * otherwise create too many row objects.
 *
 * Every field access is separate: `balance += 1` is a read and a write, and other threads can run in between. Only
 * `row.atomic` makes such a change in one step, for integer fields. docs/guides/threads/shared-memory.md says which fields can tear.
 */
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { checkCount, checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import { type Packed, pack, type Shareable } from '../sending/shareable.ts'
import { claimMemory, HEADER_BYTES, memoryBytesMax, type Region, type Placement } from './claimed-memory.ts'
import { isInteger } from './number-kinds.ts'
import { accessorsOf, type PlacedRow } from './struct-accessors.ts'
import { type FieldValue, type IntegerField, type Layout, layoutOf, type Row, type Schema } from './struct-layout.ts'
import { StructViews } from './struct-views.ts'

/** A row of a schema. `atomic` has the atomic operations. */
export type StructRow<S extends Schema> = Row<S> & { readonly atomic: AtomicFields<S> }
/** A row that can be moved by setting `index`. An index outside the array throws `out-of-bounds`. */
export type StructCursor<S extends Schema> = StructRow<S> & { index: number }

interface SharedStructState extends Region {
  readonly schema: Schema
  readonly length: number
}

/** The classes of a schema's rows. Each schema has its own, which makes field access fast. */
export interface RowClasses {
  readonly layout: Layout
  readonly Row: new (rows: StructViews, start: number) => PlacedRow
  readonly Cursor: new (rows: StructViews, start: number, length: number) => PlacedRow
}

/** The type of a struct's rows. Create it once per schema, and share the arrays that `array` returns. */
export class StructType<S extends Schema> {
  readonly schema: S
  readonly #classes: RowClasses

  constructor(schema: S) {
    this.schema = schema
    this.#classes = rowClasses(layoutOf(schema))
  }

  /** Bytes that `length` rows need, including the header. */
  bytesNeeded(length: number): number {
    checkNumber('length', length, { kind: 'count' })
    return HEADER_BYTES + this.#classes.layout.rowBytes * length
  }

  /**
   * Creates the rows, or uses those already in the given memory. Memory that contains anything else is refused with
   * `memory-too-small`.
   */
  array(length: number, placement: Placement = {}): SharedStruct<S> {
    checkOptionNames('array', placement, ['memory', 'offsetBytes'])
    checkCount('length', length, 1, memoryBytesMax)
    return new SharedStruct(this, this.#classes, length, placement)
  }
}

/**
 * Creates a struct type. Each field is a kind of number, `['utf8', bytesMax]`, `['bytes', bytesMax]` or `[kind,
 * count]`.
 * @throws CardumenError `option-invalid`
 */
export function struct<const S extends Schema>(schema: S): StructType<S> {
  return new StructType(schema)
}

/** The rows of a struct. */
export class SharedStruct<S extends Schema = Schema> implements Shareable {
  readonly type: StructType<S>
  readonly length: number
  readonly memory: SharedArrayBuffer
  readonly offsetBytes: number
  /** Returns the row at an index; throws `out-of-bounds` outside the array. Each array has its own closure, for speed. */
  readonly at: (index: number) => StructRow<S>
  readonly #views: StructViews
  readonly #classes: RowClasses

  /** Called by `StructType.array`. */
  constructor(type: StructType<S>, classes: RowClasses, length: number, placement: Placement) {
    const { description, rowBytes } = classes.layout
    const { memory, offsetBytes } = claimMemory(placement, description, type.bytesNeeded(length))
    const rows = new StructViews(memory, offsetBytes + HEADER_BYTES, rowBytes * length)
    this.type = type
    this.length = length
    this.memory = memory
    this.offsetBytes = offsetBytes
    this.#views = rows
    this.#classes = classes
    const { Row } = classes
    this.at = (index) => {
      if (index >>> 0 !== index || index >= length) throw outside(index, length)
      return new Row(rows, index * rowBytes) as unknown as StructRow<S>
    }
  }

  /** Returns a row that can be moved; it starts at index 0. */
  cursor(): StructCursor<S> {
    return new this.#classes.Cursor(this.#views, 0, this.length) as unknown as StructCursor<S>
  }

  *[Symbol.iterator](): IterableIterator<StructRow<S>> {
    for (let index = 0; index < this.length; index++) yield this.at(index)
  }

  [pack](): Packed {
    const { length, memory, offsetBytes } = this
    const { schema } = this.type
    return { kind: 'sharedStruct', state: { schema, length, memory, offsetBytes } satisfies SharedStructState }
  }
}

/** Atomic operations on integer fields. All except `store` return the previous value. */
export class AtomicFields<S extends Schema> {
  readonly #row: PlacedRow
  readonly #layout: Layout

  /** Created by `row.atomic`. */
  constructor(row: PlacedRow, layout: Layout) {
    this.#row = row
    this.#layout = layout
  }

  load<F extends IntegerField<S>>(field: F): FieldValue<S[F]> {
    const [view, at] = this.#locate(field)
    return Atomics.load(view, at) as FieldValue<S[F]>
  }

  store<F extends IntegerField<S>>(field: F, value: FieldValue<S[F]>): void {
    const [view, at] = this.#locate(field)
    Atomics.store(view, at, value as number)
  }

  add<F extends IntegerField<S>>(field: F, value: FieldValue<S[F]>): FieldValue<S[F]> {
    const [view, at] = this.#locate(field)
    return Atomics.add(view, at, value as number) as FieldValue<S[F]>
  }

  exchange<F extends IntegerField<S>>(field: F, value: FieldValue<S[F]>): FieldValue<S[F]> {
    const [view, at] = this.#locate(field)
    return Atomics.exchange(view, at, value as number) as FieldValue<S[F]>
  }

  /** Stores `value` if the current value is `expected`. */
  compareExchange<F extends IntegerField<S>>(
    field: F,
    expected: FieldValue<S[F]>,
    value: FieldValue<S[F]>,
  ): FieldValue<S[F]> {
    const [view, at] = this.#locate(field)
    return Atomics.compareExchange(view, at, expected as number, value as number) as FieldValue<S[F]>
  }

  #locate(name: string): [view: Int32Array<SharedArrayBuffer>, at: number] {
    const field = this.#layout.fields.find((each) => each.name === name)
    if (field === undefined) throw new CardumenError('out-of-bounds', `the struct has no field "${excerptOf(name)}"`)
    const { of, count, offsetBytes } = field
    if (of === 'utf8' || of === 'bytes' || count !== undefined || !isInteger(of)) {
      throw new CardumenError('option-invalid', `field "${name}" has no atomic operations; only integer fields do`)
    }
    const view = this.#row.$views[of] as Int32Array<SharedArrayBuffer>
    return [view, (this.#row.$base + offsetBytes) / view.BYTES_PER_ELEMENT]
  }
}

/** Types received from other threads, by schema. Rows of one schema thus share a class, which keeps them fast. */
const unpackedTypes = new Map<string, StructType<Schema>>()
const unpackedTypesMax = 1_024

/** Rebuilds the rows in the thread that received them. */
export function unpackSharedStruct({ schema, length, ...locate }: SharedStructState): SharedStruct<Schema> {
  const key = JSON.stringify(schema)
  const type = unpackedTypes.get(key) ?? new StructType(schema)
  if (unpackedTypes.size < unpackedTypesMax) unpackedTypes.set(key, type)
  return type.array(length, locate)
}

function rowClasses(layout: Layout): RowClasses {
  class StructRowOfLayout implements PlacedRow {
    // Only declared, as in `StructViews`.
    declare readonly $views: StructViews
    declare $base: number

    constructor(rows: StructViews, start: number) {
      this.$views = rows
      this.$base = start
    }

    get atomic(): AtomicFields<Schema> {
      return new AtomicFields(this, layout)
    }

    /** `console.log` shows the fields instead of the views. */
    [Symbol.for('nodejs.util.inspect.custom')](): object {
      return Object.fromEntries(layout.fields.map(({ name }) => [name, Reflect.get(this, name)]))
    }
  }
  for (const field of layout.fields) Object.defineProperty(StructRowOfLayout.prototype, field.name, accessorsOf(field))

  class StructCursorOfLayout extends StructRowOfLayout {
    declare readonly $length: number

    constructor(rows: StructViews, start: number, length: number) {
      super(rows, start)
      this.$length = length
    }

    get index(): number {
      return this.$base / layout.rowBytes
    }

    set index(index: number) {
      if (index >>> 0 !== index || index >= this.$length) throw outside(index, this.$length)
      this.$base = index * layout.rowBytes
    }
  }
  return { layout, Row: StructRowOfLayout, Cursor: StructCursorOfLayout }
}

function outside(index: number, length: number): CardumenError {
  return new CardumenError('out-of-bounds', `row ${literalOf(index)} is outside an array of ${length}`)
}
