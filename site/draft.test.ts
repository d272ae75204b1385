/** No order of edits, tabs, reloads and refusals of the storage loses a student's text. It needs no built site. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../test/support/seeded-properties.ts'
import { Draft, type DraftPlaces, type Unsaved } from './playground/draft.ts'

const original = 'skeleton'

class LimitedStorage {
  readonly items = new Map<string, string>()
  /** The number of writes that still succeed. */
  room = Infinity
  get length(): number {
    return this.items.size
  }
  key(at: number): string | null {
    return [...this.items.keys()][at] ?? null
  }
  getItem(key: string): string | null {
    return this.items.get(key) ?? null
  }
  setItem(key: string, text: string): void {
    if (this.room-- <= 0) throw new Error('The storage is full.')
    this.items.set(key, text)
  }
  removeItem(key: string): void {
    this.items.delete(key)
  }
}

function placesOf(storage: () => LimitedStorage): DraftPlaces {
  const held = new Map<string, Unsaved | undefined>()
  return { storage, tab: { get: (key) => held.get(key), set: (key, value) => void held.set(key, value) } }
}

function textsOf({ text, versions }: Draft): string[] {
  return [text, ...versions.map((version) => version.text)]
}

const steps = fc.array(
  fc.record({
    kind: fc.constantFrom('type', 'paste', 'restore', 'bring back', 'read', 'focus', 'reload', 'fill', 'free', 'deny'),
    tab: fc.nat(1),
    number: fc.nat(2),
  }),
  { maxLength: 40, size: 'max' },
)

type Steps = typeof steps extends fc.Arbitrary<infer Drawn> ? Drawn : never

test('all that was typed in two tabs can be brought back, and a stored text stays stored', () => {
  const check = (drawn: Steps): void => {
    const storage = new LimitedStorage()
    let isDenied = false
    const open = (places: DraftPlaces): Draft => new Draft('key', original, places)
    const tabs = [0, 1]
      .map(() => placesOf(() => (isDenied ? assert.fail('The storage is denied.') : storage)))
      .map((places) => ({ places, draft: open(places) }))
    const typed: string[] = []
    const stored = new Set<string>()
    for (const [at, { kind, tab, number }] of drawn.entries()) {
      const own = tabs[tab] ?? assert.fail()
      const { draft } = own
      const word = `<the work of step number ${at}>`
      if (kind === 'type') draft.write(draft.text + word)
      if (kind === 'paste')
        draft.write(
          String.fromCodePoint(0x100 + at).repeat(30) + word.slice(0, -1) + `>${String.fromCodePoint(0x100 + at)}`,
        )
      if (kind === 'type' || kind === 'paste') typed.push(word)
      if (kind === 'restore') draft.replace(original)
      if (kind === 'bring back') draft.replace(draft.versions[number]?.text ?? draft.text)
      if (kind === 'read') draft.read()
      if (kind === 'focus') draft.sync()
      if (kind === 'reload') own.draft = open(own.places)
      if (kind === 'fill') storage.room = number
      if (kind === 'free') storage.room = Infinity
      if (kind === 'deny') isDenied = !isDenied

      const inStorage = textsOf(open(placesOf(() => storage))).join()
      for (const each of typed) if (inStorage.includes(each)) stored.add(each)
      for (const each of stored) assert.ok(inStorage.includes(each), `${each} has left the storage.`)
      if (kind === 'type' && draft.isKept) assert.ok(inStorage.includes(word))
    }
    isDenied = false
    storage.room = Infinity
    for (const { draft } of tabs) draft.sync()
    const kept = textsOf(open(placesOf(() => storage))).join()
    for (const each of typed) assert.ok(kept.includes(each), `${each} is lost.`)
  }
  return fc.assert(fc.property(steps, check), { numRuns: 1_000 })
})

test('typing makes no versions, and a text that is replaced again and again is stored once', () => {
  const storage = new LimitedStorage()
  const draft = new Draft(
    'key',
    original,
    placesOf(() => storage),
  )
  for (const letter of 'a solution') draft.write(draft.text + letter)
  assert.equal(storage.length, 1)
  const { text } = draft
  for (let count = 0; count < 5; count++) for (const each of [original, text]) draft.replace(each)
  assert.equal(storage.length, 2)
})
