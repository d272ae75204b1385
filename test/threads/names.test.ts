/** The public names of `cardumen/threads` follow the rules in docs/guides/threads/threads.md. The compiler checks the verbs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import * as threads from '../../src/threads.ts'

type Exports = typeof threads
type Instances = {
  [Name in keyof Exports]: Exports[Name] extends { prototype: infer Instance }
    ? unknown extends Instance
      ? never
      : Instance
    : never
}[keyof Exports]
type Public =
  | Exports
  | Instances
  | threads.Program
  | threads.WorkTurn
  | threads.LockCustomer
  | threads.ResourceClient
  | ReturnType<threads.OrderedLocks['add']>

type Promising<Owner> = {
  [Name in keyof Owner]: Owner[Name] extends (...args: never[]) => Promise<unknown> ? Name : never
}[keyof Owner] &
  string
type AsyncNames<Owner> = Owner extends unknown ? Extract<keyof Owner, `${string}Async`> : never
type BlockingVerb = AsyncNames<Public> extends `${infer Verb}Async` ? Verb : never
/** Names with `Async` that return no promise, and those that are missing because the plain verb returns the promise. */
type Irregular<Owner> = Owner extends unknown
  ? Exclude<AsyncNames<Owner> | `${Promising<Owner> & BlockingVerb}Async`, Promising<Owner>>
  : never

test('a verb that blocks anywhere has its promise under the name with Async everywhere', () => {
  const _irregular: Record<Irregular<Public>, never> = {}
  const _planted: Irregular<{ join(): Promise<void>; takeAsync(): void }>[] = ['joinAsync', 'takeAsync']
})

test('methods are in camelCase, and a unit of time ends a name', () => {
  for (const [owner, value] of Object.entries(threads))
    for (const name of Object.getOwnPropertyNames(value.prototype ?? {})) {
      assert.match(name, /^[a-z][A-Za-z]*$/, owner)
      assert.doesNotMatch(name, /^(ms|ns)[A-Z]|^(timeout|delay|duration)$/, owner)
    }
})

test('objects have only their documented fields', () => {
  const user = new threads.UserThreads()
  const { Lock, RLock, RWLock, Semaphore, BoundedSemaphore, Event, Once, Channel, CooperativeScheduler } = threads
  for (const Class of [Lock, RLock, RWLock, Semaphore, BoundedSemaphore, Event, Once, Channel, CooperativeScheduler])
    assert.deepEqual(Reflect.ownKeys(new Class()), [], Class.name)
  const fields: readonly [object, readonly string[]][] = [
    [new threads.Condition(), ['lock']],
    [new threads.Barrier(2), []],
    [new threads.ResourceManager({ printer: 1 }), []],
    [new threads.Thread(import.meta.url, 'work'), ['name', 'id', 'daemon']],
    [new threads.Process(import.meta.url, 'work'), ['name', 'daemon']],
    [new threads.Ring(), ['capacityBytes', 'messageBytesMax']],
    [threads.BoundedQueue.ofNumbers(), ['capacity']],
    [threads.struct({ id: 'int32' }), ['schema']],
    [new threads.PetersonLock().customer(1), ['identifier']],
    [user.start('A', function* () {}), ['name', 'id']],
    [user.lock(), ['name']],
  ]
  for (const [object, expected] of fields) assert.deepEqual(Reflect.ownKeys(object), expected)
})

test('a row of a struct is printed with its fields', () => {
  const row = threads
    .struct({ id: 'int32', owner: ['utf8', 8] })
    .array(1)
    .at(0)
  row.owner = 'Ana'
  assert.equal(inspect(row), "{ id: 0, owner: 'Ana' }")
})

test('instanceof tells the two semaphores apart', () => {
  assert.ok(!(new threads.BoundedSemaphore() instanceof threads.Semaphore))
})
