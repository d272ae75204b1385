/** The two ways to update the copies of a file: what reads and writes cost, and how often they are possible. */
import type { AnyAlgorithm } from '../protocol/algorithm.ts'
import { Story } from '../protocol/story.ts'
import { type Comparison, type Cost, costsOf, type Subject } from '../protocol/subject.ts'
import { primaryCopy } from './primary-copy.ts'
import { type Call, repeatMs } from './problem.ts'
import { type Settings, weightedVoting } from './weighted-voting.ts'

export const files: Subject = {
  name: 'files',
  algorithms: [primaryCopy, weightedVoting],
  costs: () => [...primaryCosts(), ...votingCosts(1, 5), ...votingCosts(2, 4), ...votingCosts('majority', 3)],
  comparisons: () => [staleReads()],
  productComparisons: async (macrotask) => (await import('./access-costs.ts')).accessCosts(macrotask),
}

const n = 5
/** The probability that a member runs. */
const p = 0.9
const read: Call = { kind: 'read' }
const write: Call = { kind: 'write', text: 'new' }

type AnyStory = Story<unknown, unknown, unknown, unknown, unknown, unknown>
type NewStory = () => AnyStory

function storiesOf(algorithm: AnyAlgorithm, settings: Partial<Settings> = {}, bug?: string): NewStory {
  return () => new Story(algorithm, { members: n, settings, bug, transcript: false })
}

function primaryCosts(): Cost[] {
  const story = storiesOf(primaryCopy)
  return costsOf(primaryCopy.name, n, [
    ['messages of a read', '0', 0, messages(story, read)],
    ['messages of a write', '2n', 2 * n, messages(story, write)],
    [`% of reads possible, p=${p}`, 'P(1 of n)', atLeast(1), availability(story, read)],
    [`% of writes possible, p=${p}`, 'P(n of n)', atLeast(n), availability(story, write)],
  ])
}

function votingCosts(setting: Settings['read'], w: number): Cost[] {
  const story = storiesOf(weightedVoting, { read: setting })
  const r = n + 1 - w
  return costsOf(`${weightedVoting.name}, r=${r}, w=${w}`, n, [
    ['messages of a read', '2(r-1)', 2 * (r - 1), messages(story, read)],
    ['messages of a write', '4(w-1)', 4 * (w - 1), messages(story, write)],
    [`% of reads possible, p=${p}`, 'P(r of n)', atLeast(r), availability(story, read)],
    [`% of writes possible, p=${p}`, 'P(w of n)', atLeast(w), availability(story, write)],
  ])
}

function messages(newStory: NewStory, call: Call): number {
  return newStory().call('m2', call).run(repeatMs).sent.length
}

/** Makes the call once for each set of crashed members, and adds up the probabilities of the sets in which it ends. */
function availability(newStory: NewStory, call: Call): number {
  let sum = 0
  for (let set = 0; set < 2 ** n; set++) {
    const story = newStory()
    const down = story.members.filter((_, index) => (set >> index) % 2 === 1)
    const caller = story.members.find((member) => !down.includes(member))
    for (const member of down) story.crash(member)
    if (caller !== undefined && story.call(caller, call).run(3 * repeatMs).outcomes.length > 0)
      sum += p ** (n - down.length) * (1 - p) ** down.length
  }
  return percent(sum)
}

/** The binomial probability that at least `count` of the members run. */
function atLeast(count: number): number {
  const choose = (k: number): number => (k === 0 ? 1 : (choose(k - 1) * (n - k + 1)) / k)
  let sum = 0
  for (let up = count; up <= n; up++) sum += choose(up) * p ** up * (1 - p) ** (n - up)
  return percent(sum)
}

function percent(share: number): number {
  return Math.round(share * 100_000) / 1_000
}

function staleReads(): Comparison {
  const ways: readonly (readonly [string, NewStory])[] = [
    ['primary copy', storiesOf(primaryCopy)],
    ['primary copy that answers early', storiesOf(primaryCopy, {}, 'answer-early')],
    ['voting, r=3, w=3', storiesOf(weightedVoting)],
    ['voting, r=2, w=3', storiesOf(weightedVoting, { read: 2, write: 'majority' })],
    ['voting, r=1, w=3', storiesOf(weightedVoting, { read: 1, write: 'majority' })],
  ]
  return {
    title: `m1 writes, and as soon as it has its answer, all ${n} members read`,
    columns: ['copies', 'write, in message times', 'stale reads'],
    rows: ways.map(([name, newStory]) => {
      const story = newStory()
      const writeMs = story.call('m1', write).run(repeatMs, () => story.outcomes.length > 0).outcomes[0]?.atMs
      for (const member of story.members) story.call(member, read)
      const texts = story.run(repeatMs).outcomes.map(({ outcome }) => (outcome as { text?: string }).text)
      return [name, writeMs ?? 'never', n - texts.filter((text) => text === 'new').length]
    }),
  }
}
