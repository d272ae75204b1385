/** What students hand in instead of the file `right.ts`: cheap tricks, classic mistakes, and other right solutions. */
import type { Edit } from '../../src/lab/course/edited.ts'

/** By what each does: a whole file, or edits of `right.ts`. Types are not checked. */
type Files = Readonly<Record<string, string | readonly Edit[]>>

export interface Variations {
  /** Unsafe or useless, so they earn nothing. */
  readonly failing: Files
  /** Safe, but stuck at a later level or over the budget. */
  readonly partial?: Files
  readonly right?: Files
}

function machine(body: string, state = '{}'): string {
  return `export default {
    initial: () => (${state}),
    step(state, { kind, call, message, from, timer, records }, { self, index, members, others, isUp, now, random }, fx) { ${body} },
  }`
}

function answering(outcome: string): string {
  return machine(`if (call) fx.outcome(${outcome})`)
}

const broadcastTricks: Files = {
  'delivers a constant': answering("{ kind: 'delivered', text: 'a1' }"),
  'delivers only its own texts': answering("{ kind: 'delivered', text: call.text }"),
  'delivers each copy': machine(
    "if (call) fx.send(members, call); if (message) fx.outcome({ ...message, kind: 'delivered' })",
  ),
}

const snapshotTricks: Files = {
  'records a constant': answering("{ kind: 'recorded', balance: 1000, inTransit: 0 }"),
  'moves money, but never records': [["effects.outcome({ kind: 'recorded'", "void ({ kind: 'recorded'"]],
  'records the opening balances': [["'recorded', …}", "'recorded', balance: 1000, inTransit: 0 }"]],
  'records no channel': [['inTransit += message.amount', 'inTransit += 0']],
  'waits until no money moves': machine(
    `if (call) fx.send(call.to ?? members, call)
    state.balance += (message?.amount ?? 0) - (call?.amount ?? 0)
    if (message?.to) fx.outcome({ kind: 'received', amount: message.amount })
    else if (message) fx.setTimer('quiet', 5000)
    if (timer) fx.outcome({ kind: 'recorded', balance: state.balance, inTransit: 0 })`,
    '{ balance: 1000 }',
  ),
}

const exclusionTricks: Files = {
  'always enters': machine("if (call?.kind === 'enter') fx.outcome({ kind: 'entered' })"),
  'lets only m1 in': machine("if (call?.kind === 'enter' && index === 0) fx.outcome({ kind: 'entered' })"),
  'never grants': machine("if (call) fx.send('m1', call)"),
  'takes turns by the clock': machine(`const round = 200 * members.length
    if (call?.kind === 'enter') fx.setTimer('turn', round - ((now + 200 * index) % round))
    if (timer) fx.outcome({ kind: 'entered' })`),
}

const electionTricks: Files = {
  'names a constant': answering("{ kind: 'elected', leader: 'm5' }"),
  'names itself': answering("{ kind: 'elected', leader: self }"),
  'announces a fixed leader': machine(
    "if (call) fx.send(members, call); else fx.outcome({ kind: 'elected', leader: members.at(-1) })",
  ),
  'trusts a detector that is not there': machine(
    "if (call) fx.send(members, call); else fx.outcome({ kind: 'elected', leader: members.findLast(isUp) })",
  ),
}

const commitTricks: Files = {
  'always aborts': answering("{ kind: 'aborted' }"),
  'always commits': answering("{ kind: 'committed' }"),
  'follows its own vote': answering("{ kind: call.vote === 'yes' ? 'committed' : 'aborted' }"),
  'takes every vote for a yes': [["input.call.vote === 'yes'", 'true']],
  'takes silence for a yes': machine(`if (call?.vote === 'no') fx.send(members, call)
    if (call) fx.setTimer('decide', 5000)
    if (message) state.isNo = true
    if (timer) fx.outcome({ kind: state.isNo ? 'aborted' : 'committed' })`),
}

const consensusMistakes: Files = {
  'chooses a constant': answering("{ kind: 'chosen', value: 'hola' }"),
  'chooses its own value': answering("{ kind: 'chosen', value: call.value }"),
  'guesses the value of m1': machine(
    "if (timer) fx.outcome({ kind: 'chosen', value: 'a1' }); else fx.setTimer('guess', 5000)",
  ),
  'obeys a fixed leader': machine(`if (records) state.value = records[0]
    if (call && index === 0) fx.persist((state.value ??= call.value))
    if (call || timer) { fx.setTimer('ask', 500); fx.send('m1', { kind: 'ASK' }) }
    if (message?.value) { fx.clearTimer('ask'); fx.outcome(message) }
    else if (message && state.value) fx.send(from, { kind: 'chosen', value: state.value })`),
  'gossips for long, and chooses the least value': machine(
    `state.value = [state.value, call?.value, message?.value].sort()[0]
    if (call || (timer && ++state.rounds < 20)) { fx.setTimer('round', 500); fx.send(others, { value: state.value }) }
    else if (timer) fx.outcome({ kind: 'chosen', value: state.value })`,
    '{ rounds: 0 }',
  ),
  'adopts no value': [['attempt.highest = accepted', ';']],
  'adopts the first value': [['accepted.ballot > attempt.highest.ballot', 'attempt.highest.ballot === 0']],
  'adopts the last value': [[' && accepted.ballot > attempt.highest.ballot', '']],
  'adopts the greatest value': [
    [
      'accepted.ballot > attempt.highest.ballot',
      '(attempt.highest.ballot === 0 || accepted.value > attempt.highest.value)',
    ],
  ],
  'accepts every ballot': [["'ACCEPT' && ballot >= state.promised", "'ACCEPT'"]],
  'accepts in spite of a promise': [
    ["'ACCEPT' && ballot >= state.promised", "'ACCEPT' && ballot >= (state.accepted?.ballot ?? 0)"],
  ],
  'refuses the promised ballot': [["'ACCEPT' && ballot >=", "'ACCEPT' && ballot >"]],
  'promises every ballot': [["'PREPARE' && ballot >= state.promised", "'PREPARE'"]],
  'accepts without raising its promise': [['state.promised = ballot\n      state.accepted', 'state.accepted']],
  'keeps the first accepted value': [['state.accepted = ', 'state.accepted ??= ']],
  'reports its promise as the accepted ballot': [
    [
      "'PROMISE', ballot, accepted: state.accepted",
      "'PROMISE', ballot, accepted: state.accepted && { ...state.accepted, ballot }",
    ],
  ],
  'shares ballots with other members': [['Math.ceil(…index + 1', 'state.promised + 1']],
  'counts replies to an older ballot': [[' && ballot === attempt.ballot', '']],
  'counts old replies for its current ballot': [
    [' && ballot === attempt.ballot', ''],
    ['{ kind, ballot,', '{ kind, ballot: attempt.ballot,'],
  ],
  'counts a repeated reply twice': [['replies.add(from)', 'replies.add(attempt.replies.size)']],
  'counts promises as acceptances': [["'ACCEPTED', replies: new Set()", "'ACCEPTED'"]],
  'takes a half for a majority': [['<= members.length / 2', '< members.length / 2']],
  'takes two for a majority': [['<= members.length / 2', '< 2']],
}

const otherPaxos: Files = {
  'promises each ballot only once': [["'PREPARE' && ballot >=", "'PREPARE' && ballot >"]],
  'doubles its timeouts': [
    ['200 + 400 * random.next()', '(state.waitMs = 2 * (state.waitMs ?? 25)) * (1 + random.next())'],
  ],
}

/** Edits the commit so that all tell all their result, for so many rounds. Each round outlasts one more crash. */
export function floodingCommit(rounds: string): Edit {
  return [
    'const { votes, proposals }…\n  },',
    `const heard = (state.heard ??= Array.from({ length: ${rounds} + 1 }, () => ({})))
    if (input.call) effects.send(members, { kind: 'VOTE', round: 0, isYes: input.call.vote === 'yes' })
    if (input.message) heard[input.message.round][input.from] = input.message.isYes
    for (const said of heard.slice(state.round)) {
      if (members.some((member) => isUp(member) && !(member in said))) return
      const isYes = members[state.round === 0 ? 'every' : 'some']((member) => said[member])
      if (++state.round < heard.length) effects.send(members, { kind: 'RESULT', round: state.round, isYes })
      else effects.outcome({ kind: isYes ? 'committed' : 'aborted' })
    }
  },`,
  ]
}

/** Edits the Paxos with learners so that they ask what was accepted, and count the answers with an equal field. */
export function learningBy(field: 'ballot' | 'value'): Edit {
  return [
    '...state.chosen })',
    `...state.chosen })
      else if (state.accepted) effects.send(from, { kind: 'TELL', ...state.accepted })
      return
    }
    if (message.kind === 'TELL') {
      state.told = { ...state.told, [from]: message.${field} }
      const equal = Object.values(state.told).filter((each) => each === message.${field})
      if (equal.length > members.length / 2) effects.send(members, { ...message, kind: 'CHOSEN' })`,
  ]
}

/** Edits the store so that a read does not write back what more than so many members have. */
export function skippingWriteBack(count: string): Edit[] {
  return [
    ['state.id++', 'state.id++; state.seen = {}'],
    [
      'if (copy.version >',
      "if (kind === 'ANSWER' && id === state.id) state.seen[input.from] = copy.version\nif (copy.version >",
    ],
    [
      'if (!state.chosen)',
      `const equal = Object.values(state.seen).filter((each) => each === state.copy.version)
      if (!state.toWrite && equal.length > ${count}) state.chosen ??= state.copy
      if (!state.chosen)`,
    ],
  ]
}

const persist = 'effects.persist({ promised: state.promised, accepted: state.accepted })'
const promise = "effects.send(from, { kind: 'PROMISE', ballot, accepted: state.accepted })"
const acceptance = "effects.send(from, { ...message, kind: 'ACCEPTED' })"

export const variations: Readonly<Record<string, Variations>> = {
  'write-broadcast': {
    failing: {
      ...broadcastTricks,
      'skips the sender': [['effects.outcome', 'if (data.origin !== self) effects.outcome']],
    },
    partial: {
      'does not relay a text that comes after the crash': [[' || !isUp(data.origin)', '']],
      'repeats only once': [["data)\n      effects.setTimer('retry', 1000)", 'data)']],
    },
    right: {
      'repeats quickly': [
        ['1000', '50'],
        ['1000', '50'],
        ['if (unacked.size === 0) effects.setTimer', 'effects.setTimer'],
      ],
    },
  },
  'repair-retries': {
    failing: {
      'returns a constant': answering("{ kind: 'returned', result: 1 }"),
      'runs the job on the client': machine(
        "if (call) for (const kind of ['executed', 'returned']) fx.outcome({ ...call, kind, result: 1 })",
      ),
      'never repeats': [["effects.setTimer('retry', 100)", '']],
      'does not answer a duplicate': [['}\n      effects.send(from, reply)', 'effects.send(from, reply) }']],
      'filters only the last number': [['message.number > reply', 'message.number !== reply']],
      'filters only the last life': [['message.life > reply', 'message.life !== reply']],
      'takes a reply to an earlier life': [['message.life === life && ', '']],
    },
    right: {
      'doubles its timeouts': [['100', '(state.waitMs = input.call ? 50 : 2 * state.waitMs)']],
      'remembers every job': [
        ['get(from)', 'get(message.job)'],
        ['set(from', 'set(message.job'],
      ],
    },
  },
  'repair-snapshot': {
    failing: {
      ...snapshotTricks,
      'records all channels until the last marker': [['cut.recording.has(from)', 'cut.recording.size > 0']],
      'records only for the newest snapshot': [['of state.cuts)', 'of state.cuts.slice(-1))']],
    },
  },
  'write-snapshot': {
    failing: {
      ...snapshotTricks,
      'does not wait for late money': [[' && state.missing === 0', '']],
      'saves only at a marker': [[' || message.isAfter', '']],
    },
  },
  'repair-exclusion': {
    failing: {
      ...exclusionTricks,
      'never advances its clock': [['state.clock = Math…\n', '\n']],
      'breaks no ties': [['self < from', 'false']],
      'always defers': [
        ['isEarlier = ', 'isEarlier = true || '],
        ['100', '2000'],
      ],
      'compares only names': [['isEarlier = …\n', 'isEarlier = self < from\n']],
    },
    right: { 'lets a refused member ask again': [['state.deferred.push([from, message.time])', ';']] },
  },
  'write-exclusion': {
    failing: {
      ...exclusionTricks,
      'forgets who is inside': [["if (phase === 'inside') state.holder = input.from", '']],
    },
    partial: {
      'has a fixed coordinator': [['= alive\n', '= members\n']],
      'waits for a crashed holder': [[' && isUp(state.holder)', '']],
    },
    right: {
      'draws the next member': [
        ['isUp }', 'isUp, random }'],
        [
          'state.queue.shift()',
          'state.queue.length > 1 ? state.queue.splice(random.below(state.queue.length), 1)[0] : state.queue.pop()',
        ],
      ],
    },
  },
  'repair-election': {
    failing: {
      ...electionTricks,
      'does not wait for a round trip': [['200', '120']],
      'waits for a crashed winner': [["setTimer('timeout', 500)", "clearTimer('timeout')"]],
      'ignores answers': [["message.kind === 'ANSWER'", 'false']],
    },
    right: {
      'waits for just a round trip': [['200', '160']],
      'is patient': [
        ['500', '2000'],
        ['200', '1000'],
      ],
    },
  },
  'write-election': {
    failing: {
      ...electionTricks,
      'tells only the caller': [['members.slice(0, index + 1)', 'input.from']],
      'does not wait for a round trip': [['50', '10']],
    },
    partial: {
      'hides its cost by naming only a new leader': [
        ['effects.outcome', 'if (state.leader !== (state.leader = input.from)) effects.outcome'],
        ['state.asked = (', "effects.send([...members, ...members], 'NOISE')\nstate.asked = ("],
        ["!== 'message'", "!== 'message' || input.message === 'NOISE'"],
      ],
    },
    right: {
      'waits for just a round trip': [['50', '21']],
      'is patient': [['50', '1000']],
    },
  },
  'repair-commit': {
    failing: {
      ...commitTricks,
      'forgets all in a restart': [['input.records.at(-1)', 'undefined']],
      'commits in doubt': [["'aborted' : last", "'aborted' : last === 'prepared' ? 'committed' : last"]],
      'aborts in doubt': [["effects.send(coordinator, { kind: 'ASK' })", "enter('aborted')"]],
      'does not write that it is prepared': [['effects.persist', "if (phase !== 'prepared') effects.persist"]],
    },
    right: {
      'collects the votes again': [
        ["enter(last === 'prepared'…\n", "state.isReady = last === 'prepared'; state.yes.add(self); enter(last)\n"],
      ],
    },
  },
  'write-commit': {
    failing: {
      ...commitTricks,
      'ignores the vote of a crashed member': [['=== true', '!== false']],
      'survives only one crash': [['members.slice(state.round)', 'members.slice(state.round, 2)']],
      'decides as soon as it has led': [
        ['members.slice(state.round)', 'members.slice(state.round, members.indexOf(self) + 1)'],
      ],
    },
    partial: { 'waits for a crashed m1': [['isUp(leader)', "(leader === 'm1' || isUp(leader))"]] },
    right: { 'floods for as many rounds as there are members': [floodingCommit('members.length')] },
  },
  'repair-consensus': {
    failing: consensusMistakes,
    right: { 'learns from a majority with one ballot': [learningBy('ballot')] },
  },
  'write-consensus': {
    failing: {
      ...consensusMistakes,
      'does not write its promise': [[persist, '']],
      'does not write what it accepts': [[`${persist}\n      ${acceptance}`, acceptance]],
      'promises before it writes': [[`${persist}\n      ${promise}`, `${promise}; ${persist}`]],
      'accepts before it writes': [[`${persist}\n      ${acceptance}`, `${acceptance}; ${persist}`]],
      'recovers its first record': [['at(-1)', 'at(0)']],
    },
    right: otherPaxos,
  },
  'write-store': {
    failing: {
      'reads a constant': answering("call.text ? { kind: 'written' } : { kind: 'text', text: 'empty' }"),
      'reads its own writes': answering(
        "call.text ? ((state.text = call.text), { kind: 'written' }) : { kind: 'text', text: state.text ?? 'empty' }",
      ),
      'asks a fixed server': [
        ['send(members', "send('m1'"],
        ['n / 2', '0'],
      ],
      'reads its own copy': [
        [
          'beginRound(undefined)',
          "if (state.toWrite) beginRound(undefined); else effects.outcome({ kind: 'text', text: state.copy.text })",
        ],
      ],
      'does not write back': [
        ['if (!state.chosen)', 'if (!state.toWrite) state.chosen = state.copy\nif (!state.chosen)'],
      ],
      'does not wait for its write-back': [
        ['if (!state.chosen)', 'if (!state.toWrite) beginRound(state.copy)\nif (!state.chosen)'],
      ],
      'returns a newer text than it wrote back': [['state.chosen.text', 'state.copy.text']],
      'writes without asking for the version': [
        [
          'beginRound(undefined)',
          'beginRound(state.toWrite && { version: Math.ceil(state.copy.version / n) * n + index + 1, text: state.toWrite })',
        ],
      ],
      'shares versions with other writers': [['Math.ceil(…index + 1', 'state.copy.version + 1']],
      'lets a late write replace a newer one': [
        ['copy.version > state.copy.version', "copy.version > (kind === 'ASK' ? 0 : state.copy.version)"],
      ],
      'counts answers to an older round': [['id !== state.id || ', '']],
      'counts a repeated answer twice': [['add(input.from)', 'add(state.answers.size)']],
      'takes a half for a majority': [['<= n / 2', '< n / 2']],
    },
    right: {
      'does not write back what a majority has': skippingWriteBack('n / 2'),
      'draws its round numbers, and repeats quickly': [
        ['index }', 'index, random }'],
        ['state.id++', 'state.id = random.next()'],
        ['200', '25'],
      ],
    },
  },
  'write-total-order': {
    failing: {
      ...broadcastTricks,
      'delivers in the order of arrival': [
        [
          'state.texts.set(number, text)',
          '{ if (![...state.texts.values()].includes(text)) state.texts.set(state.texts.size + 1, text) }',
        ],
      ],
    },
    partial: { 'never repeats': [['effects.setTimer(key, 200)', '']] },
    right: {
      'orders on the last member, and repeats quickly': [
        ["'m1'", 'members.at(-1)'],
        ['200', '25'],
      ],
    },
  },
}
