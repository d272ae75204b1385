/** Races as people write them: a `receive` that has lost leaves its message, and one that is still awaited gets it. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { encode } from '../../../src/base/codec/codec.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import { resultOf } from './owned-run.ts'
import { exportedChild, type Main, VirtualRun } from './virtual-run.ts'

const vote = (): Promise<number> => step.receive('vote', z.number())
const nap = (): Promise<void> => step.sleep('nap', 100)
const wrapped = async (): Promise<number> => await vote()

/** Races until it has a vote, and rests for 100 ms between two rounds. */
function inRounds(race: () => Promise<unknown>): Main {
  return async () => {
    for (let round = 0; round < 4; round++) {
      const got = await race()
      if (got !== undefined) return got
      await step.sleep('rest', 100)
    }
    return 'nobody voted'
  }
}

function hoisted(make: () => Promise<number>, use: (made: Promise<number>) => Promise<unknown>): Main {
  return (work) => {
    const made = make()
    return inRounds(() => Promise.race([use(made), nap()]))(work)
  }
}

/** Executes the run at every 10 ms, and sends it the vote 7 at this time. */
async function resultWithVoteAt(main: Main, atMs: number): Promise<unknown> {
  const run = new VirtualRun(main)
  for (let nowMs = 0; nowMs < 1_000; nowMs += 10) {
    if (nowMs === atMs) run.inbox.push({ kind: 'message', id: 'a', name: 'vote', atMs, value: encode(7) })
    const end = await run.executeFor(10)
    if (end?.kind !== 'suspended') return resultOf(end)
  }
  return 'still waiting'
}

const ways: Readonly<Record<string, Main>> = {
  directly: inRounds(() => Promise.race([vote(), nap()])),
  'with any': inRounds(() => Promise.any(new Set<Promise<unknown>>([nap(), vote()]))),
  'from an iterator': inRounds(() => Promise.race(new Set<Promise<unknown>>([vote(), nap()]).values())),
  'through then': inRounds(() => Promise.race([vote().then((got) => got), nap().then(() => undefined)])),
  'inside a function': inRounds(() => Promise.race([wrapped(), nap()])),
  'after another step of that function': inRounds(() => Promise.race([step('ask', () => 0).then(vote), nap()])),
  'inside another race': inRounds(() => Promise.race([Promise.race([vote(), step.sleep('long', 900)]), nap()])),
  'and silenced': inRounds(async () => {
    const loser = vote()
    const race = Promise.race([loser, nap()])
    loser.catch(() => undefined)
    return await race
  }),
  'again and again': hoisted(vote, (made) => made),
  'again and again inside a function': hoisted(wrapped, (made) => made),
  'again and again through then': hoisted(vote, (made) => made.then((got) => got)),
  'again and again through both': hoisted(wrapped, (made) => made.then((got) => got)),
  'again through a promise that was derived before it lost': async () => {
    const loser = vote()
    const derived = loser.then((got) => got)
    return (await Promise.race([loser, nap()])) ?? (await Promise.race([derived, step.sleep('long', 900)]))
  },
  'before a race with an older promise': async (work) => {
    const limit = step.sleep('long', 900).then(() => 'late')
    await step('open', () => 0)
    return await inRounds(async () => (await Promise.race([vote(), nap()])) ?? (await Promise.race([nap(), limit])))(
      work,
    )
  },
  'and awaited later, beside a listener': async () => {
    void step.receive('stop', z.number())
    const late = wrapped()
    await Promise.race([late, nap()])
    return await late
  },
  'and awaited later in a way that cannot be seen': async () => {
    const late = vote()
    const all = Promise.all([late, Promise.resolve(0)])
    await Promise.race([late, nap()])
    return (await all)[0]
  },
  'beside a listener, which is not part of the race': async () => {
    let got: number | undefined
    void wrapped().then((value) => (got = value))
    return await inRounds(() => Promise.race([nap().then(() => got), step.sleep('long', 900)]))(null as never)
  },
}

describe('a message reaches the function if its receive is raced', () => {
  for (const [way, main] of Object.entries(ways))
    it(way, async () => {
      for (const atMs of [50, 150, 250]) assert.equal(await resultWithVoteAt(main, atMs), 7, `sent at ${atMs} ms`)
    })
})

describe('a loop gets every message of two names if it races them', () => {
  const yes = (): Promise<number> => step.receive('yes', z.number())
  const no = (): Promise<number> => step.receive('no', z.number())
  const inside = async (ask: () => Promise<unknown>): Promise<unknown> => await ask()
  const limit = (): Promise<unknown> => step.sleep('limit', 9_000).then(() => 'late')
  /** Each prepares a loop, and returns its round. */
  const loops: Readonly<Record<string, () => Promise<() => Promise<unknown>>>> = {
    async 'against a limit from before the loop'() {
      const late = limit()
      await step('open', () => 0)
      return () => Promise.race([yes(), no(), late])
    },
    async 'inside functions, like their limit'() {
      await step('open', () => 0)
      let late: Promise<unknown> | undefined
      return () => Promise.race([inside(yes), inside(no), (late ??= inside(limit))])
    },
    async 'by hand'() {
      await step('open', () => 0)
      return () =>
        new Promise((resolve, reject) => {
          for (const ask of [yes, no]) ask().then((got) => resolve(got), reject)
        })
    },
    async 'after both have lost together'() {
      await Promise.race([Promise.all([yes(), no()]), step.sleep('short', 1)])
      return () => Promise.race([yes(), no()])
    },
  }
  for (const [way, prepare] of Object.entries(loops))
    it(way, async () => {
      const names = ['yes', 'no', 'no', 'yes']
      const run = new VirtualRun(async () => {
        const round = await prepare()
        const got: unknown[] = []
        while (got.length < names.length) got.push(await round())
        return got
      })
      let end = await run.executeFor(10)
      for (const [index, name] of names.entries()) {
        await run.executeFor(10)
        run.inbox.push({ kind: 'message', id: `${index}`, name, atMs: 20 * (index + 1), value: encode(index) })
        end = await run.executeFor(10)
      }
      assert.deepEqual(resultOf(end), [0, 1, 2, 3])
    })
})

describe('a race', () => {
  const message = (id: string, name: string, atMs: number) =>
    ({ kind: 'message', id, name, atMs, value: encode(atMs) }) as const

  it('of two messages that are both there takes the older, and leaves the other', async () => {
    const pick = () => Promise.race([step.receive('yes', z.number()), step.receive('no', z.number())])
    const run = new VirtualRun(async () => [await pick(), await pick(), await pick()])
    run.inbox = [message('a', 'no', -3), message('b', 'yes', -2), message('c', 'no', -1), message('d', 'yes', 0)]
    assert.deepEqual(resultOf(await run.finish()), [-3, -2, -1])
    assert.deepEqual(run.inbox, [message('d', 'yes', 0)])
  })

  it('is not needed with receiveAny, which names the message and can time out', async () => {
    const pick = () => step.receiveAny('pick', { yes: z.number(), no: z.number() }, { timeoutMs: 50 })
    const run = new VirtualRun(async () => [await pick(), await pick().catch((error: Error) => error.message)])
    run.inbox = [message('a', 'other', -3), message('b', 'no', -2)]
    assert.partialDeepStrictEqual(await run.executeFor(0), { kind: 'suspended', messages: ['yes', 'no'] })
    assert.deepEqual(resultOf(await run.finish()), [
      { name: 'no', value: -2 },
      'No message "yes" or "no" came within 50 ms. The run has unread messages: "other".',
    ])
  })

  it('of a child and a timer goes to the one that ended first, however late the run continues', async () => {
    for (const atMs of [90, 110]) {
      const run = new VirtualRun(() => Promise.race([step.call('part', exportedChild, 1), nap()]))
      await run.executeFor(200)
      run.inbox.push({ kind: 'child', id: 'a', key: 'run/part', isFailure: false, value: encode(7), atMs })
      assert.equal(resultOf(await run.finish()), atMs < 100 ? 7 : undefined)
    }
  })

  it('does not report a limit that was set before it', async () => {
    const run = new VirtualRun(async () => {
      const limit = nap().then(() => 'late')
      await step('open', () => 0)
      return await Promise.race([step('work', () => 'done'), limit])
    })
    const end = await run.finish()
    assert.ok(end?.kind === 'done' && end.unfinished === undefined)
  })

  it('lets the run end without its losers, and reports none of them', async () => {
    const run = new VirtualRun((work) =>
      Promise.race([
        step('slow', () => work(9_000, 0)),
        (async () => await step('slower', () => work(9_000, 0)))(),
        nap(),
      ]),
    )
    const end = await run.finish()
    assert.ok(end?.kind === 'done' && end.unfinished === undefined)
  })
})
