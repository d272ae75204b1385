/**
 * For each kind of problem: how to create it and which printed command must cure it, or why no test follows its hint.
 *
 * `status.test.ts` plays the trials. It fails if `status` prints a changing command that no entry of its kind names.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import process from 'node:process'
import { Client } from 'pg'
import { z } from 'zod'
import type { ProblemKind } from '../../src/admin/problems/system-problem.ts'
import { defineService, defineTopic, defineWork, step, type System } from '../../src/cardumen.ts'
import { shellWord } from '../../src/os/command-word.ts'
import { confirmedDatabaseKey } from '../../src/core/members/confirmed-database.ts'
import type { Entry } from '../../src/platform/engine.ts'
import { decodeRow, encodeRow } from '../../src/core/store/row-formats.ts'
import type { Terminal } from '../package/fixtures/week/lab.ts'
import { eventually } from '../support/eventually.ts'
import type { AdviceLab } from './lab.ts'

/** Inside the reader's own program. */
interface Program {
  readonly system: System
  /** Unique to the trial and the role. The problem must mention it, unless the trial is `alone`. */
  readonly name: string
  /** Throws until all problems have been created. */
  readonly failUntilFixed: () => void
}

export interface Scene {
  readonly lab: AdviceLab
  readonly name: string
  /** The reader's terminal, in their real home. */
  readonly reader: Terminal
  /** The process of `inProgram`. */
  readonly pid: string
}

export interface Trial {
  /** Selects the commands that must end the problem, among those that are listed or quoted. */
  readonly cure: RegExp
  readonly inProgram?: (program: Program) => Promise<unknown>
  readonly inLab?: (scene: Scene) => Promise<unknown>
  /** Runs when `status` has shown the problem. */
  readonly fixCause?: (scene: Scene) => Promise<unknown>
  readonly cleanUp?: (scene: Scene) => Promise<unknown>
  /** Replaces a word in capitals. */
  readonly fillIn?: (command: string, name: string) => string
  /** It would disturb other trials, or hide their problem. */
  readonly isAlone?: true
  /** It takes minutes to become a problem, so the words come from a survey of a later time. */
  readonly isLate?: true
  /** The command waits for the bystander's program, and so does not end. */
  readonly keepsWaiting?: true
}

interface Excuse {
  readonly reason: string
  /** The changing commands that it excuses. */
  readonly commands?: RegExp
}

/** Never empty, so that a new kind of problem does not compile without a trial or a reason. */
type Entries = readonly [Trial | Excuse, ...(Trial | Excuse)[]]

const fixtures = '/opt/test/advice/fixtures'
const hourMs = 3_600_000
const noCommand: Entries = [{ reason: 'Its hint is not a command.' }]
const onlyShows: Entries = [{ reason: 'Its commands only show something.' }]
const needsEtcd: Entries = [{ reason: 'Only hosts that are enrolled in etcd have it, and the lab has PostgreSQL.' }]
const needsDisks: Entries = [{ reason: 'Only contents on disks have it, and the lab keeps them in the database.' }]
const forever = (): Promise<never> => new Promise(() => undefined)
const ignore = (): void => undefined
const pool = ({ lab }: Scene): Terminal => lab.as('pool')
const restartHost = (scene: Scene) => pool(scene).run('cardumen down; cardumen up --members 1')

/** Serves a function that has the trial's name. */
async function served({ system, name }: Program, body: (key?: string) => unknown) {
  const work = defineWork(name, { [name]: body })
  await system.serve(work)
  return system.open(work)[name] ?? assert.fail(name)
}

async function failedRun(program: Program): Promise<void> {
  await assert.rejects((await served(program, program.failUntilFixed))())
}

/** An earlier failure of the bystander is among the same runs, and must stay as it is. */
function failedProgram(cure: RegExp): Trial {
  const failing = (name: string, script: string): string =>
    `cardumen exec --detach --name ${name} --on a sh -c ${shellWord(script)}; ! cardumen wait ${name}`
  return {
    cure,
    isAlone: true,
    async inLab({ lab, name, reader }) {
      await lab.bystander.run(failing('ben-failed', 'exit 1'))
      await lab.rememberBystanders()
      await reader.run(failing(name, `test -e /tmp/fixed-${name}`))
    },
    fixCause: ({ name, reader }) => reader.run(`touch /tmp/fixed-${name}`),
  }
}

async function heldUpQueue(program: Program): Promise<void> {
  const queue = program.system.queue(`/queues/${program.name}`, { concurrency: 1 })
  const job = (await served(program, program.failUntilFixed)).with({ queue })
  const first = await job.with({ attempts: 2, backoff: { initialMs: hourMs, maxMs: hourMs } }).start()
  await job.start()
  await eventually(async () => assert.equal((await first.describe()).state, 'waiting'))
}

async function owedUndo(program: Program): Promise<void> {
  const order = await served(program, async () => {
    await step('charge', ignore, { undo: program.failUntilFixed, undoOptions: { attempts: 1 } })
    throw new Error('the carrier refuses it')
  })
  await assert.rejects(order())
}

async function skippedStep(program: Program): Promise<void> {
  const card = () => step.sleep('approval', hourMs).catch(() => step('refund', ignore))
  const order = await served(program, () => step.race('pay', { card, cash: () => step('take', ignore) }))
  await order()
}

async function failedMessage({ system, name, failUntilFixed }: Program): Promise<void> {
  const topic = defineTopic(name, z.number())
  await system.publish(topic, 1)
  const consume = async (): Promise<void> => {
    for await (const _ of system.subscribe(topic, { as: 'mail', fromMs: 0, attempts: 1 })) failUntilFixed()
  }
  await assert.rejects(consume())
  consume().catch(ignore)
}

async function failedTuple({ system, name }: Program): Promise<void> {
  const space = system.tuples(`/spaces/${name}`, z.object({}))
  await space.out({})
  await (await space.in({}, { attempts: 1 })).fail(new Error('the warehouse is down'))
}

/** The pool's account keeps the service, since a person's would be confined and could not see the file that breaks it. */
function brokenService(cure: RegExp, failuresMax: number | undefined): Trial {
  return {
    cure,
    async inLab(scene) {
      await pool(scene).run(`node ${fixtures}/keep-service.ts ${scene.name} ${failuresMax ?? ''}`)
      await scene.reader.run(`touch /tmp/broken-${scene.name}`)
    },
    cleanUp: ({ name, reader }) => reader.run(`cardumen service rm /services/${name}`),
  }
}

/** Kills a mount of this folder while a file in it has changes. */
function killedMount({ name, reader }: Scene, root: string): Promise<string> {
  return reader.run(`cardumen mkdir /${name}
    cardumen mount ${name} ${root === '/' ? '' : `--root ${root}`} >/dev/null 2>&1 &
    until grep -q "$PWD/${name} " /proc/mounts; do sleep 0.1; done
    node ${fixtures}/writer.ts ${name}/${name}.txt "kill -9 $! $(pgrep -P $! | xargs)"
    fusermount3 -uz ${name} || true`)
}

export const hints: Readonly<Record<ProblemKind, Entries>> = {
  unchecked: onlyShows,
  'engine-space': [{ reason: "Only etcd and SQLite advise a command, and the lab's engine is PostgreSQL." }],
  'engine-health': onlyShows,
  certificate: needsEtcd,
  'host-address': needsEtcd,
  'host-down': needsEtcd,
  'host-failing': [
    {
      cure: /^cardumen drain b /,
      isAlone: true,
      keepsWaiting: true,
      inLab({ name, reader }) {
        const script = `[ $(hostname) = a ] || exit 1; until [ -e /tmp/go-${name} ]; do sleep 0.2; done`
        return reader.run(`cardumen exec --detach --name ${name} -n 8 sh -c ${shellWord(script)}
          until [ $(cardumen work runs --state failed --prefix ${name}/ | grep -c ^${name}/) -ge 3 ]; do sleep 0.5; done
          touch /tmp/go-${name}; ! cardumen wait ${name}`)
      },
      cleanUp: ({ name, reader }) => reader.run(`cardumen drain b --undo; cardumen work runs --purge ${name}`),
    },
  ],
  'lending-failed': noCommand,
  'state-older': [{ reason: 'Only an earlier release can create it.' }],
  'database-unconfirmed': [
    {
      cure: /--confirm$/,
      isAlone: true,
      inProgram: async ({ system }) => {
        const { engine } = system.internals.member
        const row = decodeRow((await engine.get(confirmedDatabaseKey)) as Entry) as object
        await engine.put(confirmedDatabaseKey, encodeRow({ ...row, start: 'another', places: [] }))
      },
    },
    { commands: /work pause$/, reason: "It is for a copy, and is meant to hold everyone's work there." },
  ],
  'work-paused': [{ cure: /work resume$/, isAlone: true, inLab: (scene) => pool(scene).run('cardumen work pause') }],
  'release-mismatch': noCommand,
  'member-dead': [
    {
      cure: /^cardumen up/,
      isAlone: true,
      // A plain `up` would not reach this name on a small machine.
      inLab: (scene) => pool(scene).run('cardumen up --members 3; cardumen kill a.m3 --member --signal KILL'),
      cleanUp: restartHost,
    },
  ],
  'member-silent': [
    {
      cure: /^cardumen kill/,
      isAlone: true,
      inProgram: ({ system, name }) => system.serve(defineService(name, { ask: {} }), { ask: ignore }),
      inLab: ({ pid, reader }) => reader.run(`kill -STOP ${pid}`),
    },
  ],
  'node-removed': [
    {
      cure: /^cardumen (down|up)/,
      isAlone: true,
      inLab: (scene) =>
        pool(scene).run(`cardumen down; mkdir old; cp /run/bin/node old
          PATH=$PWD/old:$PATH cardumen up --members 1; rm -r old`),
    },
    { commands: /^cardumen join$/, reason: 'Only a host that systemd starts needs it, and the lab has no systemd.' },
  ],
  'clock-offset': onlyShows,
  'clock-step': onlyShows,
  'member-unreachable': onlyShows,
  deadlock: [
    {
      cure: /waits --break$/,
      // The command fails while a deadlock of runs remains.
      isAlone: true,
      async inProgram({ system, name }) {
        const Room = defineService(
          name,
          { visit: { input: z.array(z.string()) } },
          { state: z.object({}), timeLimitMs: hourMs },
        )
        await system.serve(Room, {
          async visit([next, ...rest], context) {
            if (next !== undefined) await context.system.open(Room, next).visit(rest, { timeoutMs: hourMs })
          },
        })
        const [hall, attic] = [`/rooms/${name}-hall`, `/rooms/${name}-attic`]
        system.open(Room, hall).visit([attic, hall], { timeoutMs: hourMs }).catch(ignore)
      },
    },
    {
      cure: /work runs --cancel/,
      async inProgram({ system, name }) {
        const [first, second] = [`${name}-app`, `${name}-lib`]
        async function build(own: string): Promise<void> {
          const other = own === first ? second : first
          await step.with({ key: other, onConflict: 'use-existing' }).call('needs', build, other).catch(ignore)
        }
        const work = defineWork(name, { build })
        await system.serve(work)
        await system.open(work).build.with({ key: first }).start(first)
      },
    },
  ],
  'service-failed': [
    {
      ...brokenService(/service restart/, 1),
      fixCause: ({ name, reader }) => reader.run(`rm /tmp/broken-${name}`),
    },
    brokenService(/service rollback/, 1),
  ],
  'service-flapping': [brokenService(/service rollback/, undefined)],
  'service-waiting': onlyShows,
  'files-lost': needsDisks,
  'files-unstored': [
    { cure: /shell -c true$/, isAlone: true, inLab: (scene) => killedMount(scene, '/') },
    {
      cure: /shell --root FOLDER/,
      isAlone: true,
      inLab: (scene) => killedMount(scene, `/${scene.name}`),
      fillIn: (command, name) => command.replace('FOLDER', `/${name}`),
    },
  ],
  'files-space': [{ reason: 'Its commands only show something, and the reader must choose what to remove.' }],
  'files-conflict': [
    {
      cure: /^cardumen rm/,
      inLab({ name, reader }) {
        const put = `cardumen put $HOME/${name} /${name}`
        const write = `node ${fixtures}/writer.ts ${name} ${shellWord(put)}`
        return reader.run(`echo first >${name}; ${put}; echo second >${name}; cardumen shell -c ${shellWord(write)}`)
      },
    },
  ],
  'files-short': needsDisks,
  'objects-inherited': [{ reason: 'It needs a bucket, which the lab does not have.' }],
  'segment-lost': [
    {
      cure: /^cardumen rm --destroy/,
      isAlone: true,
      inProgram: async ({ system, name }) =>
        await (await system.segments.create(`/memory/${name}`, { sizeBytes: 8 })).write(0, Uint8Array.of(1)),
      inLab: ({ pid, reader }) => reader.run(`kill -KILL ${pid}`),
    },
  ],
  'work-overdue': onlyShows,
  'runs-stuck': [
    {
      cure: /--stuck .* --retry$/,
      isAlone: true,
      async inProgram({ system, name }) {
        const file = `${homedir()}/${name}.mjs`
        writeFileSync(file, `export const ${name} = `)
        const broken = system.import<Record<string, () => void>>(file)[name] ?? assert.fail(name)
        await assert.rejects((await broken.start()).result(), { code: 'run-stopped' })
      },
      fixCause: ({ name, reader }) => reader.run(`echo 'export const ${name} = () => 0' >${name}.mjs`),
    },
  ],
  'programs-stuck': [
    {
      cure: /^cardumen kill/,
      isAlone: true,
      async inLab(scene) {
        const { name, reader } = scene
        await reader.run(`cp /bin/sleep /tmp/${name}; cardumen exec --detach --name ${name} --on a /tmp/${name} 600`)
        await eventually(() => reader.run(`pgrep -fx '/tmp/${name} 600'`))
        // No host can start it again without its executable.
        await reader.run(`rm /tmp/${name}`)
        await pool(scene).run('cardumen down --timeout 0; cardumen up --members 1')
      },
    },
  ],
  'undos-owed': [
    { cure: /--retry$/, inProgram: owedUndo },
    { cure: /--waive/, inProgram: owedUndo },
    { cure: /--step .* --retry/, inProgram: skippedStep },
  ],
  'steps-failing': [
    {
      cure: /--run-now/,
      async inProgram(program) {
        const retries = { attempts: 9, backoff: { initialMs: hourMs, maxMs: hourMs } }
        const run = await (await served(program, () => step('push', program.failUntilFixed, retries))).start()
        for (const failures of [1, 2, 3]) {
          await eventually(async () =>
            assert.partialDeepStrictEqual(await run.describe(), { state: 'waiting', retrying: { failures } }),
          )
          if (failures < 3) await run.runNow()
        }
      },
    },
  ],
  'steps-slow': [
    {
      cure: /--cancel/,
      isLate: true,
      isAlone: true,
      inProgram: async (program) => await (await served(program, () => step('ask', forever))).start(),
    },
  ],
  'queue-paused': [
    {
      cure: /--resume$/,
      isLate: true,
      async inProgram(program) {
        const queue = program.system.queue(`/queues/${program.name}`)
        await queue.pause()
        await (await served(program, ignore)).with({ queue }).start()
      },
    },
  ],
  'queue-held-up': [
    { cure: /--run-now/, inProgram: heldUpQueue },
    { cure: /--cancel/, inProgram: heldUpQueue },
  ],
  'queue-behind': onlyShows,
  'schedule-unserved': onlyShows,
  'schedule-late': onlyShows,
  'objects-crashing': [
    {
      commands: /--retry$/,
      reason: "The crashes would end the reader's program. test/work/crashing-code.test.ts follows the hint.",
    },
  ],
  'alarm-late': onlyShows,
  'subscription-stalled': [
    {
      cure: /--replay 0s$/,
      isLate: true,
      async inProgram({ system, name }) {
        const topic = defineTopic(name, z.number())
        await system.publish(topic, 1)
        for await (const _ of system.subscribe(topic, { as: 'mail' })) break
        await system.subscription(topic, 'mail').pause()
      },
    },
  ],
  'messages-failed': [
    { cure: /--retry$/, inProgram: failedMessage },
    { cure: /--cancel$/, inProgram: failedMessage },
  ],
  'programs-waiting': [
    {
      cure: /^cardumen up/,
      isAlone: true,
      async inProgram({ system }) {
        const module = new URL('./fixtures/nothing.ts', import.meta.url)
        system.runTogether([{ module }, { module }, { module }, { module }], { timeoutMs: Infinity }).catch(ignore)
      },
      cleanUp: restartHost,
    },
  ],
  'tuples-failed': [
    { cure: /--retry$/, inProgram: failedTuple },
    { cure: /--cancel$/, inProgram: failedTuple },
  ],
  'tuples-returning': onlyShows,
  'tuples-held': [
    {
      cure: /^cardumen kill/,
      isLate: true,
      isAlone: true,
      async inProgram({ system, name }) {
        const space = system.tuples(`/spaces/${name}`, z.object({}))
        await space.out({})
        await space.in({})
      },
    },
  ],
  'destination-failing': onlyShows,
  'writes-waiting': onlyShows,
  'writes-refused': [
    {
      cure: /--remove/,
      async inProgram(program) {
        const echo = await served(program, ignore)
        const transaction = new Client(process.env['CARDUMEN_ENGINE'])
        await transaction.connect()
        await transaction.query('begin')
        await echo.with({ key: program.name, transaction }).start('late')
        await echo.with({ key: program.name })('early')
        await transaction.query('commit')
        await transaction.end()
      },
    },
  ],
  'runs-failed': [
    { cure: /--function .* --retry$/, inProgram: failedRun },
    { cure: /--function .* --purge$/, inProgram: failedRun },
    failedProgram(/^cardumen retry/),
    failedProgram(/work runs --purge/),
  ],
}

export const trials = Object.entries(hints).flatMap(([kind, entries]) =>
  entries.flatMap((entry) => ('cure' in entry ? { ...entry, kind: kind as ProblemKind } : [])),
)

/** No name is a part of another. */
export function nameOf(role: string, trialNumber: number): string {
  return `${role}${String(trialNumber).padStart(2, '0')}`
}
