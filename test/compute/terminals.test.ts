/** Executables with a terminal. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { RemoteProgram, System } from '../../src/cardumen.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'

const terminal = { columns: 100, rows: 30 }
const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
const reporter = `trap 'stty size' WINCH; trap 'echo interrupted' INT; trap 'exit 7' TERM
  stty size; while :; do sleep 0.05; done`

/** Returns a function that reads on until the output matches. */
function screenOf(program: RemoteProgram): (wanted: RegExp) => Promise<string> {
  const chunks = program.stdout[Symbol.asyncIterator]()
  return async (wanted) => {
    let text = ''
    while (!wanted.test(text)) {
      const { value } = await chunks.next()
      assert.ok(value, `the output ended without ${wanted}: ${text}`)
      text += Buffer.from(value).toString()
    }
    return text
  }
}

describe('an executable with a terminal', slow, () => {
  const sandbox = new Sandbox()
  let system: System
  before(async () => {
    system = await sandbox.member('m1')
  })
  after(() => sandbox[Symbol.asyncDispose]())

  for (const [caller, file, first] of [
    ['system.exec', 'sh', []],
    ['exec -t, itself in a terminal', process.execPath, [main, 'exec', '-t', 'sh']],
  ] as const)
    it(`gets its size, keys and signals from ${caller}`, async () => {
      const program = await system.exec(file, { args: [...first, '-c', reporter], terminal, timeoutMs: 60_000 })
      const shows = screenOf(program)
      await shows(/30 100\r\n/)
      await program.resize({ columns: 61, rows: 17 })
      await shows(/17 61/)
      await program.write('\x03')
      await shows(/interrupted/)
      await program.kill('SIGINT')
      await shows(/interrupted/)
      await program.kill('SIGTERM')
      assert.equal((await program.exit).code, 7)
    })

  it('gets its arguments and variables as they are', async () => {
    const words = ["it's", '$(id)', '', '\\"*']
    const args = ['-c', 'printf "%s|" "$SHELL" "$@" > /dev/tty', 'sh', ...words]
    const program = await system.exec('sh', { args, terminal, env: { SHELL: '/my shell' } })
    assert.deepEqual((await program.stdout.text()).split('|'), ['/my shell', ...words, ''])
  })

  it('is killed with its children', async () => {
    const program = await system.exec('sh', { args: ['-c', 'trap "" HUP; sleep 600 & echo $!; wait'], terminal })
    const pid = Number(await screenOf(program)(/\n/))
    await program.kill()
    await until(() => !isAlive(pid), 'the child has ended')
  })

  it('sees the end of piped input', async () => {
    const { code, stdout } = await sandbox.shell('echo a | cardumen exec -t tr a b')
    assert.deepEqual([code, stdout], [0, 'a\r\nb\r\n'])
  })

  it('needs a size', async () => {
    await assert.rejects(system.exec('sh', { terminal: { columns: 0, rows: 1 } }), { code: 'option-invalid' })
  })
})
