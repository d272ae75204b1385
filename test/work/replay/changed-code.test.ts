/** What becomes of a waiting run when its code changes. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { encode } from '../../../src/base/codec/codec.ts'
import { ProgramRun } from '../../../src/compute/detached/program-run.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import type { Entry } from '../../../src/work/model/journal.ts'
import { resultOf } from './owned-run.ts'
import { exportedChild, type Main, VirtualRun } from './virtual-run.ts'

const changed = { code: 'changed' } as const
const users = ['ana', 'ben', 'cy']
const durationsMs: Record<string, number> = { ana: 30, ben: 10, cy: 20 }
let ran: string[] = []

type Work = Parameters<Main>[0]
type Branch = (user: string, work: Work) => unknown

function act(name: string, value = name, work?: Work): Promise<string> {
  return step(name, () => (ran.push(name), work?.(durationsMs[value] ?? 0, value) ?? value))
}

function each(before: Branch, list = users): Main {
  return (work) => Promise.all(list.map(async (user) => (await before(user, work), await act('label', user, work))))
}

function inTurn(before: Branch, list = users): Main {
  return async (work) => {
    const labels = []
    for (const user of list) labels.push((await before(user, work), await act('label', user)))
    return labels
  }
}

const nothing: Branch = () => undefined
const check: Branch = (user, work) => act('check', user, work)
const fetched: Branch = (user, work) => act('fetch', user, work)
const onlyAna: Branch = (user, work) => user === 'ana' && check(user, work)
const label = (user: string): Promise<string> => act('label', user)

function thenWaits(main: Main): Main {
  return async (work) => {
    const result = await main(work)
    await step.receive('go', z.boolean())
    return result
  }
}

/** A run that the first function has brought to its wait, and that now has the second and its message. */
async function deployed(before: Main, after: Main): Promise<VirtualRun> {
  const run = new VirtualRun(thenWaits(before))
  await run.finish()
  run.main = thenWaits(after)
  run.inbox.push({ kind: 'message', id: 'go', name: 'go', atMs: 0, value: encode(true) })
  ran = []
  return run
}

function asOfLastRelease(entry: Entry): Entry {
  return Object.fromEntries(Object.entries(entry).filter(([field]) => !/^(after|upTo|hash|item)$/.test(field))) as never
}

async function assertStops(run: VirtualRun, name: string): Promise<void> {
  const { length } = run.journal
  const end = await run.finish(changed)
  assert.equal(end?.kind, 'stopped')
  assert.match(end.message, new RegExp(`recorded step\\S* "${name}`))
  assert.deepEqual([ran, run.journal.length], [[], length])
}

it('the verdict of a rehearsal does not depend on the text of a key', async () => {
  for (const key of ["a$&b$'", 'but its function threw']) {
    const run = await deployed(
      () => act('old'),
      () => act('new'),
    )
    const end = await run.finish({ ...changed, key })
    assert.equal(end?.kind, 'stopped')
    assert.ok(end.message.startsWith(`The run "${key}" has recorded step "old"`), end.message)
  }
})

describe('changed code stops a run before any body or entry', () => {
  const unsafe: Record<string, [before: Main, after: Main, name: string, alsoWithoutLocations?: true]> = {
    'a step in the first branch only': [each(nothing), each(onlyAna), 'label', true],
    'a step removed from one branch': [each(onlyAna), each(nothing), '(label|check)', true],
    'a step removed from all branches': [each(check), each(nothing), '(label|check)', true],
    'a branch added in front': [each(nothing), each(nothing, ['zoe', ...users]), 'label'],
    'a branch removed': [each(nothing), each(nothing, ['ben', 'cy']), 'label'],
    'a namesake before a loop': [
      inTurn(nothing),
      (work) => label('zoe').then(() => inTurn(nothing)(work)),
      'label',
      true,
    ],
    'a namesake before an earlier step': [
      () => act('first').then(() => label('ana')),
      async () => [await label('zoe'), await act('first'), await label('ana')],
      'label',
    ],
    'two branches in the other order': [
      () => Promise.all([step('label', () => 'ana'), step('label', () => 'ben')]),
      () => Promise.all([step('label', () => 'ben'), step('label', () => 'ana')]),
      'label',
    ],
    'an item in front of a list, in a loop': [inTurn(nothing), inTurn(nothing, ['zoe', ...users]), 'label'],
    'another nested field in an item of a map': [
      () => step.map('send', [{ to: { login: 'ana' } }], ({ to }) => to.login),
      () => step.map('send', [{ to: { login: 'ben' } }], ({ to }) => to.login),
      'send',
    ],
    'a step that is renamed in a helper, with another body': [
      () => act('charge'),
      () => step(['take', 'payment'].join(' '), () => ran.push('again')),
      'charge',
      true,
    ],
    'a renamed map': [
      () => step.map('mail', users, String),
      () => step.map('send', users, (to) => ran.push(to)),
      'mail',
    ],
    'a renamed sleep': [() => step.sleep('wait', 5), () => step.sleep('rest', 5), 'wait', true],
    'a new step before one that is removed': [
      () => act('first').then(() => act('second')),
      () => act('new').then(() => act('first')),
      'second',
    ],
    'an item in front of a map': [
      () => step.map('send', [{ id: 1 }, { id: 2 }], ({ id }) => id),
      () => step.map('send', [{ id: 0 }, { id: 1 }, { id: 2 }], () => ran.push('send')),
      'send',
    ],
    'children in another order': [
      () => Promise.all([1, 2].map((id) => step.start('child', exportedChild, id))),
      () => Promise.all([2, 1].map((id) => step.start('child', exportedChild, id))),
      'child',
      true,
    ],
    'a rollback to code without a recorded step': [
      () => act('fraud').then(() => label('ana')),
      () => label('ana'),
      'fraud',
    ],
    'a patch in the first branch only': [
      () => Promise.all(users.map(label)),
      () =>
        Promise.all(users.map((user) => (user === 'ana' ? step.patched('new').then(() => label(user)) : label(user)))),
      'label',
    ],
  }
  for (const [edit, [before, after, name, alsoWithoutLocations]] of Object.entries(unsafe))
    it(`for ${edit}`, async () => {
      const run = await deployed(before, after)
      await assertStops(run, name)
      run.journal = run.journal.map(asOfLastRelease)
      if (alsoWithoutLocations) await assertStops(run, name)
    })

  const go = (): Promise<boolean> => step.receive('go', z.boolean())
  const waiting: Record<string, [before: Main, after: Main]> = {
    'a renamed step': [
      () => step('label', () => ran.push('charge')).then(go),
      () => step('print label', () => ran.push('charge')).then(go),
    ],
    'a renamed child': [
      () => step.start('label', exportedChild, 1).then(go),
      () => step.start('print label', exportedChild, 1).then(go),
    ],
  }
  for (const [edit, [before, after]] of Object.entries(waiting))
    it(`for ${edit}`, async () => {
      const run = new VirtualRun(before)
      await run.finish()
      run.main = after
      ran = []
      await assertStops(run, 'label')
    })

  it('for a new step whose real result leads away from the records, once that is known', async () => {
    const run = await deployed(
      () => act('charge'),
      async () => await act((await act('flag')) === 'flag' ? 'take payment' : 'charge'),
    )
    assert.deepEqual([(await run.finish(changed))?.kind, ran], ['stopped', ['flag']])
  })

  it('for a new step if no stand-in for its result leads to the records', async () => {
    const run = await deployed(
      () => act('charge'),
      async () => ((await act('check')) === 'check' ? await act('charge') : assert.fail('refused')),
    )
    assert.match(JSON.stringify(await run.finish(changed)), /"stopped".*depends on what step \\"check\\" returns/)
    assert.deepEqual(ran, [])
  })

  it('for older code that has a step in the place of a recorded one', async () => {
    const run = await deployed(
      () => act('new'),
      () => act('old'),
    )
    assert.equal((await run.finish({ code: 'older' }))?.kind, 'stopped')
    assert.deepEqual(ran, [])
  })

  it('also if a retry skips the steps whose removal would swap records', async () => {
    for (const after of [each(nothing), each(onlyAna)]) {
      const run = await deployed(each(check), after)
      run.journal.push({ kind: 'retried', atMs: 0, skipsUnasked: true })
      await assertStops(run, '(label|check)')
    }
  })
})

describe('a run continues with its own records', () => {
  const safe: Record<string, [before: Main, after: Main]> = {
    'no edit': [each(fetched), each(fetched)],
    'a step in all branches': [each(nothing), each(check)],
    'a step with a name of its own in each branch': [each(nothing), each((user, work) => act(user, user, work))],
    'a step between two others in all branches': [
      each(fetched),
      each(async (...args) => [await fetched(...args), await check(...args)]),
    ],
    'a step in all branches, whose steps all have one name': [
      each((user, work) => act('label', user, work)),
      each((user, work) => act('check', user, work).then(() => act('label', user, work))),
    ],
    'a sleep in all branches': [each(fetched), each((...args) => step.sleep('rest', 5).then(() => fetched(...args)))],
    'a step in a loop': [inTurn(nothing), inTurn(check)],
    'a sleep in a loop': [inTurn(nothing), inTurn(() => step.sleep('rest', 5))],
    'a new branch in a loop': [inTurn(fetched), inTurn((...args) => Promise.all([fetched(...args), check(...args)]))],
    'a step in one branch, with ids in the names': [
      () => Promise.all(users.map((user) => act(user))),
      (work) => Promise.all(users.map(async (user) => (await onlyAna(user, work), await act(user)))),
    ],
    'steps whose results feed a map and a token': [
      each(nothing),
      async (work) => {
        await step.map('look', (await step('list', () => ({ items: [1, 2] }))).items, String)
        await step.waitForToken('hook', await step.createToken('token'), z.unknown(), { timeoutMs: 1 }).catch(String)
        return await each(nothing)(work)
      },
    ],
    'a step whose stand-in makes a forgotten function throw': [
      each(nothing),
      async (work) => {
        void (async () => (await act('load')).length)()
        return await each(nothing)(work)
      },
    ],
    'another body': [each(nothing), () => Promise.all(users.map(() => step('label', () => 'edited')))],
  }
  for (const [edit, [before, after]] of Object.entries(safe))
    it(`after ${edit}`, async () => {
      for (const stored of [(entry: Entry) => entry, asOfLastRelease]) {
        const run = await deployed(before, after)
        run.journal = run.journal.map(stored)
        for (const _ of [1, 2]) assert.deepEqual(resultOf(await run.finish(changed)), users)
        assert.ok(!ran.includes('label'))
      }
    })

  it('after an item of a map has changed, only if a retry says that it may', async () => {
    const over = (greeting: string) => () =>
      step.map(
        'label',
        users.map((user) => ({ user, greeting })),
        ({ user }) => user,
      )
    assert.equal((await (await deployed(over('Hi'), over('Ho'))).finish({ code: 'unknown' }))?.kind, 'stopped')
    assert.equal((await (await deployed(over('Hi'), over('Ho'))).finish({ code: 'same' }))?.kind, 'failed')
    const inserted = () => act('new').then(over('Ho'))
    await assertStops(await deployed(over('Hi'), inserted), 'label')
    const run = await deployed(over('Hi'), over('Ho'))
    run.journal.push({ kind: 'retried', atMs: 0, skipsUnasked: true })
    assert.deepEqual(resultOf(await run.finish(changed)), users)
  })

  it('if items that cannot be stored have the same data, whatever the state of their connections', async () => {
    class Signer {
      readonly #login: string
      constructor(login: string) {
        this.#login = login
      }
      get login(): string {
        return this.#login
      }
    }
    const over = (logins: readonly string[], uses: number) => () => {
      const connection = Object.assign(new EventEmitter(), { uses })
      const items = logins.map((login) => ({ signer: new Signer(login), connection }))
      return step.map('label', items, ({ signer }) => signer.login)
    }
    assert.deepEqual(resultOf(await (await deployed(over(users, 1), over(users, 2))).finish(changed)), users)
    await assertStops(await deployed(over(users, 1), over(users.with(0, 'zoe'), 1)), 'label')
  })

  it('after a step is removed from a loop, and skipped', async () => {
    const run = await deployed(inTurn(check), inTurn(nothing))
    run.journal.push({ kind: 'retried', atMs: 0, skipsUnasked: true })
    assert.deepEqual(resultOf(await run.finish(changed)), users)
  })
})

describe('a run that has recorded an edited body continues', () => {
  const bodies = { a: () => 'a', b: () => 'b', c: () => 'c' }
  const go = (): Promise<boolean> => step.receive('go', z.boolean())

  /** Each release replays the run, and executes one more round. */
  async function resultOfRounds(releases: readonly (() => Promise<unknown>)[]): Promise<unknown> {
    const run = new VirtualRun(go)
    let end
    for (const [index, round] of releases.entries()) {
      run.main = async () => {
        const results = []
        while (results.length < releases.length) results.push(await go().then(round))
        return results
      }
      run.inbox.push({ kind: 'message', id: `go ${index}`, name: 'go', atMs: 0, value: encode(true) })
      end = await run.finish(changed)
    }
    return end?.kind === 'stopped' ? 'stopped' : resultOf(end)
  }

  it('in a loop, through every order of edits and rollbacks', async () => {
    const all = Object.values(bodies)
    for (const order of all.flatMap((x) => all.flatMap((y) => all.map((last) => [bodies.a, x, y, last]))))
      assert.deepEqual(
        await resultOfRounds(order.map((body) => () => step('poll', body))),
        order.map((body) => body()),
      )
  })

  it('beside another body of that name, unless they change places', async () => {
    const { a, b, c } = bodies
    const pair = (first: typeof a, second: typeof a) => async () =>
      (await Promise.all([step('poll', first), step('poll', second)])).join('')
    assert.deepEqual(await resultOfRounds([pair(a, c), pair(b, c), pair(b, c)]), ['ac', 'bc', 'bc'])
    assert.equal(await resultOfRounds([pair(a, c), pair(b, c), pair(c, b)]), 'stopped')
  })

  it('in a detached program, whose steps store no hash that another release could compare', async () => {
    const run = new VirtualRun(
      thenWaits(() => new ProgramRun({ surroundings: { step } }).builtInStep('items', () => 1)),
    )
    await run.finish()
    assert.partialDeepStrictEqual(run.journal[0], { kind: 'done', name: 'items' })
    assert.ok(run.journal.every((entry) => !('hash' in entry)))
  })

  it('if the edit came between two attempts of a step', async () => {
    const run = new VirtualRun(thenWaits(() => step('pay', () => assert.fail('refused'), { attempts: 9 })))
    await run.executeFor(10)
    assert.equal(run.journal[0]?.kind, 'attempt')
    run.main = thenWaits(() => step('pay', () => 'paid', { attempts: 9 }))
    await run.finish(changed)
    run.inbox.push({ kind: 'message', id: 'go', name: 'go', atMs: 0, value: encode(true) })
    assert.equal(resultOf(await run.finish(changed)), 'paid')
  })
})

describe('step.patched', () => {
  const old: Main = () => act('old')
  const patched: Main = async () => await act((await step.patched('fraud check')) ? 'new' : 'old')

  it('is false for a run that has passed it, and true for one that has not', async () => {
    const run = await deployed(old, async (work) => [await patched(work), await step.patched('later')])
    for (const _ of [1, 2]) assert.deepEqual(resultOf(await run.finish(changed)), ['old', false])
    run.journal = run.journal.slice(0, 1).map(({ patches: _, ...entry }) => entry as Entry)
    run.inbox.push({ kind: 'message', id: 'go', name: 'go', atMs: 0, value: encode(true) })
    for (const _ of [1, 2]) assert.deepEqual(resultOf(await run.finish(changed)), ['old', true])
  })

  it('keeps its answer when the step after it is retried', async () => {
    for (const isNew of [false, true]) {
      const refuse = (): Promise<never> => step('pay', () => Promise.reject(new Error('refused')))
      const run = new VirtualRun(async () => (isNew && (await step.patched('fraud check')), await refuse()))
      await run.finish()
      run.journal.push({ kind: 'retried', atMs: 0 })
      run.main = async () => [await step.patched('fraud check'), await act('pay')]
      for (const _ of [1, 2]) assert.deepEqual(resultOf(await run.finish(changed)), [isNew, 'pay'])
    }
  })

  it('keeps the key of a step that was cut off, whether the patch is new or not', async () => {
    for (const isOld of [true, false]) {
      const keys = new Set<string>()
      const main =
        (hasPatch: boolean): Main =>
        async (work) => {
          const name = hasPatch && (await step.patched('rename')) ? 'take payment' : 'charge'
          await step(name, ({ key }) => work(50, keys.add(key).size))
        }
      const run = new VirtualRun(main(!isOld))
      await run.executeFor(10)
      run.main = main(true)
      assert.equal((await run.finish({ code: 'unknown', wasCutOff: true }))?.kind, 'done')
      assert.deepEqual([...keys], [isOld ? 'run/charge' : 'run/take%20payment'])
    }
  })

  it('may be removed with the old path', async () => {
    assert.equal(resultOf(await (await deployed(patched, () => act('new'))).finish(changed)), 'new')
  })

  it('stops the old code for a run that has taken the new path', async () => {
    await assertStops(await deployed(patched, old), 'new')
  })

  it('lets the old code continue a run that has taken the old path', async () => {
    const run = await deployed(old, patched)
    await run.finish(changed)
    run.main = thenWaits(old)
    assert.equal(resultOf(await run.finish(changed)), 'old')
  })
})
