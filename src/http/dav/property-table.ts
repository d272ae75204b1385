/**
 * The properties that clients store ("dead" ones): one row for each file or folder that has any.
 *
 * The row belongs to the object, not to its name, so it follows every move and comes back with `undelete`. Its key ends
 * with the key of the object's own row, and a sweep removes it when that row is gone.
 */
import { decode, encode } from '../../base/codec/codec.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Condition, Engine } from '../../platform/engine.ts'
import { ownerKeyOf } from '../../files/storage/client.ts'
import type { Stat } from '../../files/storage/interface.ts'
import { Refusal } from '../http-failure.ts'
import { sweepRows } from './owned-rows.ts'
import type { Name } from './dav-xml.ts'

const prefix = 'dav/properties/'
const propertiesBytesMax = 64 * 1_024
const attemptsMax = 100

export interface Property extends Name {
  /** The whole element. */
  readonly xml: string
}

export class PropertyTable {
  readonly #engine: Engine

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** One list for each of `stats`. */
  async read(stats: readonly Stat[]): Promise<readonly (readonly Property[])[]> {
    const keys = stats.map(keyOf)
    const values = new Map((await entriesAt(this.#engine, [...new Set(keys)])).map(({ key, value }) => [key, value]))
    return keys.map((key) => propertiesIn(values.get(key)))
  }

  /** @throws Refusal 507 if they become too large. */
  async change(stat: Stat, changed: (before: readonly Property[]) => readonly Property[]): Promise<void> {
    const key = keyOf(stat)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const entry = await this.#engine.get(key)
      const after = changed(propertiesIn(entry?.value))
      const value = encode(after)
      if (value.length > propertiesBytesMax)
        throw new Refusal(507, 'too-large', `The properties of a resource can take ${propertiesBytesMax} bytes.`)
      const unchanged: Condition = entry ? { kind: 'revision', key, equals: entry.revision } : { kind: 'absent', key }
      const { succeeded } = await this.#engine.transact({
        conditions: [unchanged],
        then: [after.length === 0 ? { kind: 'delete', key } : { kind: 'put', key, value }],
      })
      if (succeeded) return
    }
    throw new Refusal(503, 'try-again', 'Other clients keep changing these properties; try again.')
  }

  async copy(source: Stat, target: Stat): Promise<void> {
    const entry = await this.#engine.get(keyOf(source))
    if (entry !== undefined) await this.#engine.put(keyOf(target), entry.value)
  }

  sweep(): Promise<void> {
    return sweepRows(this.#engine, prefix, ({ key }) => key.slice(key.indexOf('/', prefix.length) + 1))
  }
}

function keyOf(stat: Stat): string {
  return `${prefix}${Capability.portOf(stat.capability)}/${ownerKeyOf(stat)}`
}

function propertiesIn(value: Uint8Array | undefined): readonly Property[] {
  return value === undefined ? [] : (decode(value) as Property[])
}
