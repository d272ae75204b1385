/**
 * What differs between operating systems, tried on the installed package. `test/platforms/main.ts` copies this folder
 * into an empty project, beside the programs of the README, so nothing here may import the checkout.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import * as fs from 'node:fs'
import { join as joinPath, resolve } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import {
  defineWork,
  FaultHandler,
  jobSignal,
  join,
  type ProgramFault,
  type RemoteProgram,
  step,
  type System,
} from 'cardumen'
import { checkCrashes, testRun } from 'cardumen/testing'
import { Probe } from './fixtures/service.ts'

type Work = typeof import('./fixtures/work.ts')

const isWindows = process.platform === 'win32'
const onWindows = { skip: !isWindows && 'only Windows' }
const waitMsMax = 90_000
const fixture = (name: string): URL => new URL(`./fixtures/${name}.ts`, import.meta.url)

interface Outcome {
  readonly isOk: boolean
  readonly text: string
}

function node(home: string, ...args: readonly string[]): Promise<Outcome> {
  const env = { ...process.env, CARDUMEN_HOME: resolve(home), CARDUMEN_ENGINE: undefined }
  const options = { env, timeout: waitMsMax }
  return new Promise((settle) => {
    execFile(process.execPath, args, options, (error, out, errors) =>
      settle({ isOk: error === null, text: out + errors }),
    )
  })
}

/** `attempt` gives the outcome of a command; `cardumen` gives the text of one that must succeed. */
function commandsIn(home: string): {
  attempt(this: void, ...args: string[]): Promise<Outcome>
  cardumen(this: void, ...args: string[]): Promise<string>
} {
  const attempt = (...args: string[]): Promise<Outcome> => node(home, 'node_modules/cardumen/bin/cardumen.js', ...args)
  return {
    attempt,
    async cardumen(...args) {
      const { isOk, text } = await attempt(...args)
      assert.ok(isOk, `cardumen ${args.join(' ')} failed:\n${text}`)
      return text
    },
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

async function until(what: string, isSo: () => boolean): Promise<void> {
  for (const startMs = performance.now(); !isSo(); await delay(20))
    assert.ok(performance.now() - startMs < waitMsMax, `waited in vain until ${what}`)
}

async function childOf(program: RemoteProgram): Promise<number> {
  const { value } = await program.stdout[Symbol.asyncIterator]().next()
  return Number(new TextDecoder().decode(value as Uint8Array))
}

describe('the programs of the README', () => {
  for (const name of fs.readdirSync('readme').filter((each) => /^line-.*ts$/.test(each)))
    it(`print what their comments say: ${name}`, async () => {
      const path = joinPath('readme', name)
      const promised = [...fs.readFileSync(`${path}.txt`, 'utf8').matchAll(/console\.log\(.* \/\/ (.*)/g)].map(
        ([, line]) => line,
      )
      assert.deepEqual(await node('readme-home', path), { isOk: true, text: `${promised.join('\n')}\n` })
    })
})

describe('a system with a daemon', () => {
  const home = 'home'
  const { attempt, cardumen } = commandsIn(home)
  let system: System
  /** On PostgreSQL its name also has the host. */
  let daemon = ''
  const up = async (): Promise<void> => {
    daemon = /^(\S+) +pid/m.exec(await cardumen('up', '--members', '1', '--threads', '1'))?.[1] ?? ''
  }
  const daemonPid = (): number => system.members().find(({ id }) => id === daemon)?.pid ?? 0
  before(async () => {
    await up()
    system = await join({ home })
  })
  after(async () => {
    await system.close()
    await cardumen('down')
  })

  it('runs a job there, through no TCP port', async () => {
    assert.equal(await system.import<Work>(fixture('work')).where(), daemonPid())
    assert.ok(!process.getActiveResourcesInfo().includes('TCPSocketWrap'))
  })

  it('notices the commit of another member', async (test) => {
    await using other = await join({ home })
    const from = await other.internals.member.engine.put('before-bell', new Uint8Array(1))
    const commits = other.internals.member.engine.watch('bell/', { from })[Symbol.asyncIterator]()
    const delaysMs: number[] = []
    for (let round = 0; round < 21; round++) {
      const next = commits.next()
      await system.internals.member.engine.transact({
        then: [{ kind: 'put', key: `bell/${round}`, value: new Uint8Array(1) }],
      })
      const startMs = performance.now()
      const seen = await next
      delaysMs.push(performance.now() - startMs)
      assert.equal(seen.done !== true && seen.value.changes[0]?.key, `bell/${round}`)
    }
    await commits.return?.()
    test.diagnostic(`a commit wakes a watch after ${delaysMs.sort((a, b) => a - b)[10]?.toFixed(1)} ms (median)`)
  })

  it('lets a program handle SIGTERM, and ends its child with it', async () => {
    const program = await system.run(fixture('program'), { args: ['polite'] })
    const child = await childOf(program)
    await program.kill('SIGTERM')
    assert.deepEqual(await program.exit, { code: 7, signal: undefined })
    await until('its child has ended', () => !isAlive(child))
  })

  it('ends a program that does not handle SIGTERM', async () => {
    const program = await system.run(fixture('program'))
    await childOf(program)
    if (isWindows) await assert.rejects(program.suspend(), { message: /Windows has no SIGSTOP/ })
    await program.kill('SIGTERM')
    assert.deepEqual(await program.exit, { code: undefined, signal: 'SIGTERM' })
  })

  it('passes on the fault of a program', async () => {
    const messages: string[] = []
    const handle = ({ error }: ProgramFault): 'end' => (messages.push(error?.message ?? ''), 'end')
    await system.serve(FaultHandler, { handle }, { name: 'doctor' })
    const program = await system.run(fixture('program'), { args: ['throws'], faultsTo: 'doctor' })
    assert.equal((await program.exit).code, 1)
    assert.match(messages.join(), /a planned fault/)
  })

  it('refuses to suspend a member', onWindows, async () => {
    assert.match((await attempt('kill', daemon, '--member', '--signal', 'STOP')).text, /Windows has no SIGSTOP/)
  })

  it('lets its daemon leave in order at SIGTERM', async () => {
    const pid = daemonPid()
    await cardumen('kill', daemon, '--member')
    await until('the daemon has ended', () => !isAlive(pid))
    assert.match(fs.readFileSync(joinPath(home, `main/logs/${daemon}.log`), 'utf8'), /leaving: SIGTERM/)
    await up()
  })

  it('keeps a service, whose blocked copy ends when the daemon is killed', async () => {
    await system.keep('/probe', fixture('service'))
    await system.services.whenRunning('/probe')
    const probe = system.open(Probe, '/probe')
    const copy = await probe.pid()
    await probe.block()
    await cardumen('kill', daemon, '--member', '--signal', 'KILL')
    await until('the copy has ended', () => !isAlive(copy))
  })
})

describe('the record of a daemon that has crashed', () => {
  it('does not make down end the process that now has its number', async () => {
    const { cardumen } = commandsIn('crashed')
    await cardumen('up', '--members', '1', '--threads', '1')
    const folder = joinPath('crashed', 'main', 'daemons')
    const file = fs.readdirSync(folder).find((name) => name.endsWith('.json')) ?? ''
    const record = fs.readFileSync(joinPath(folder, file), 'utf8')
    const { pid } = JSON.parse(record) as { pid: number }
    process.kill(pid, 'SIGKILL')
    await until('the daemon has ended', () => !isAlive(pid))
    using stranger = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { stdio: 'ignore' })
    fs.writeFileSync(joinPath(folder, file), record.replaceAll(`"pid":${pid}`, `"pid":${stranger.pid}`))
    assert.doesNotMatch(await cardumen('down'), /SIG/)
    assert.ok(isAlive(stranger.pid ?? 0))
    assert.deepEqual(fs.readdirSync(folder), [])
  })
})

describe('a durable run', () => {
  it('continues in a project that was moved, and checked out with other line ends', async () => {
    const source = fs.readFileSync(fixture('work'), 'utf8')
    const project = (name: string, text: string): string => {
      fs.mkdirSync(joinPath(name, 'flows'), { recursive: true })
      fs.writeFileSync(joinPath(name, 'package.json'), '{ "type": "module" }')
      fs.writeFileSync(joinPath(name, 'flows/work.ts'), text)
      return joinPath(name, '.cardumen')
    }
    const first = await join({ home: project('first', source.replaceAll('\n', '\r\n')) })
    await first.import<Work>(pathToFileURL('first/flows/work.ts')).nap.with({ key: 'nap' }).start()
    await first.close()
    const home = project('second', source)
    fs.renameSync('first/.cardumen', home)
    fs.rmSync('first', { recursive: true })
    assert.match(await commandsIn(home).cardumen('work', 'runs', 'nap', '--json'), /"\.\/flows\/work\.ts"/)
    await using second = await join({ home })
    await second.offerRun({ threads: 1 })
    assert.equal(await second.runs.get('nap').result({ timeoutMs: waitMsMax }), 'awake')
  })
})

describe('stored names', () => {
  const { attempt, cardumen } = commandsIn('files')

  it('are written by get only inside its target, and never over each other', async () => {
    const names = ['..\\escaped.txt', 'NUL', 'README', 'Readme', 'cafe\u0301', 'caf\u00e9', 'plain']
    {
      await using system = await join({ home: 'files' })
      for (const name of names) await system.files.put(`/d/${name}`, name, { parents: true })
    }
    const { isOk, text } = await attempt('get', '-r', '/d', 'got')
    const written = fs.readdirSync('got')
    for (const name of written) assert.equal(fs.readFileSync(joinPath('got', name), 'utf8'), name)
    for (const name of names) assert.ok(written.includes(name) || text.includes(`"${name}" was left out`), text)
    assert.deepEqual([isOk, fs.existsSync('escaped.txt')], [written.length === names.length, false])
  })

  it('are the last names of local paths after put', async () => {
    fs.mkdirSync('sub')
    fs.writeFileSync(joinPath('sub', 'a.txt'), '')
    await cardumen('put', joinPath('sub', 'a.txt'), '/x/')
    assert.equal(await cardumen('ls', '/x'), 'a.txt\n')
  })
})

describe('a work', () => {
  const sums = defineWork('sums', {
    async add(numbers: number[]) {
      const doubled = await step.map('double', numbers, (each) => (jobSignal() === undefined ? 0 : 2 * each))
      await Promise.race([step.sleep('short', 1), step.sleep('long', 86_400_000)])
      const failure = await step('fail', () => Promise.reject(new RangeError('planned'))).catch(
        (error: unknown) => error,
      )
      return [doubled.reduce((sum, each) => sum + each), failure instanceof RangeError]
    },
  })

  it('runs under cardumen/testing', async () => {
    assert.deepEqual(await testRun(sums.add, [[1, 2]]).result(), [6, true])
    await checkCrashes(sums.add, [[1, 2]])
  })

  it('can be a CommonJS module', async () => {
    fs.writeFileSync('double.cjs', 'module.exports = { double: (number) => 2 * number }')
    await using system = await join({ home: 'sums' })
    assert.equal(await system.import<{ double(number: number): number }>(pathToFileURL('double.cjs')).double(2), 4)
  })
})

describe('a backup', () => {
  it('is restored over an existing state', async () => {
    const { cardumen } = commandsIn('restored')
    await (await join({ home: 'restored' })).close()
    await cardumen('mkdir', '/before')
    await cardumen('backup', 'backup.db')
    await cardumen('mkdir', '/after')
    await cardumen('restore', 'backup.db')
    assert.equal(await cardumen('ls'), 'before/\n')
  })
})

describe('cardumen/threads', () => {
  it('shares a lock with a process, and reports to cardumen threads', async () => {
    const { Lock, Process } = await import('cardumen/threads')
    const elsewhere = new Process<number>(fixture('work'), 'holdElsewhere', { args: [new Lock({ name: 'shared' })] })
    elsewhere.start()
    assert.equal(await elsewhere.joinAsync(), elsewhere.pid)
    assert.match(await commandsIn('home').cardumen('threads', String(process.pid)), new RegExp(String(process.pid)))
  })
})

describe('the lab', () => {
  it('runs an algorithm between real processes', async () => {
    assert.match(await commandsIn('lab').cardumen('lab', 'bully', '--members', '2'), /bully/i)
  })
})
