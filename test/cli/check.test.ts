/** `cardumen check` ends with 0, 1 or 2, and says and draws why. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { Sandbox } from './fixtures/sandbox.ts'

const sandbox = new Sandbox()
after(() => sandbox[Symbol.asyncDispose]())

function history(...lines: readonly string[]): string {
  return lines
    .map((line, index) => {
      const [processName, type, f, value = 'null'] = line.split(' ')
      return `{"index":${index},"time":${index},"process":${processName},"type":"${type}","f":"${f}","value":${value}}\n`
    })
    .join('')
}

async function check(
  text: string | Buffer,
  ...more: readonly string[]
): Promise<{ code: number; out: string; err: string; file: string }> {
  const file = join(sandbox.folder, 'history.jsonl')
  writeFileSync(file, text)
  const { code, stdout, stderr } = await sandbox.run(['check', '--model', 'register', ...more, file])
  return { code, out: stdout, err: stderr, file }
}

const stale = history('0 invoke write 1', '0 ok write 1', '1 invoke read', '1 ok read null')

describe('cardumen check', () => {
  it('exits with 0 if the history holds', async () => {
    const { code, out, file } = await check(history('0 invoke write 1', '0 ok write 1', '1 invoke read', '1 ok read 1'))
    assert.equal(code, 0)
    assert.match(out, /holds: 2 operations/)
    assert.equal(existsSync(`${file}.violation.html`), false)
  })

  it('exits with 1 if it is broken, with the smallest part as text and as a picture', async () => {
    const { code, out, file } = await check(stale)
    assert.equal(code, 1)
    assert.match(out, /read → null .*has no place/)
    assert.match(readFileSync(`${file}.violation.html`, 'utf8'), /<svg/)
  })

  it('exits with 0 for the same history where less is promised', async () => {
    assert.equal((await check(stale, '--consistency', 'sequential')).code, 0)
  })

  it('lets a read be as stale as --delta says, and asks for that option', async () => {
    assert.equal((await check(stale, '--consistency', 'delta', '--delta', '2')).code, 0)
    const { code, err } = await check(stale, '--consistency', 'delta')
    assert.equal(code, 2)
    assert.match(err, /--delta <n>/)
  })

  it('reads synchronising operations where the consistency has them', async () => {
    const lines = ['0 ? write 1', '0 ? sync', '1 ? sync', '1 ? read']
    const text = history(...lines.flatMap((line) => [line.replace('?', 'invoke'), line.replace('?', 'ok')]))
    const { code, out } = await check(text, '--consistency', 'weak')
    assert.equal(code, 1)
    assert.match(out, /It read the initial value/)
  })

  it('prints one line of JSON with the part that is broken', async () => {
    const { code, out } = await check(stale, '--json', '--html', join(sandbox.folder, 'other.html'))
    assert.equal(code, 1)
    assert.deepEqual(
      [JSON.parse(out).holds, JSON.parse(out).part.length, JSON.parse(out).picture],
      [false, 2, join(sandbox.folder, 'other.html')],
    )
  })

  it('exits with 2 if the history cannot be used, and names the line', async () => {
    const { code, err } = await check(history('0 invoke write 1', '0 ok write 1', '0 ok write 1'))
    assert.equal(code, 2)
    assert.match(err, /error \[history-invalid\]: Line 3 /)
  })

  it('exits with 2 if there is no operation to judge, and never takes that for a proof', async () => {
    const { code, err } = await check('{"process":"nemesis","type":"info","f":"kill"}\n\n')
    assert.equal(code, 2)
    assert.match(err, /error \[history-invalid\]: .*no operation/)
  })

  const words = history('0 invoke write "Bogotá"', '0 ok write "Bogotá"', '1 invoke read', '1 ok read "Bogotà"')
  const encodings: readonly (readonly [name: string, bytes: Buffer])[] = [
    ['UTF-8', Buffer.from(words)],
    ['UTF-8 with a mark and Windows line ends', Buffer.from(`\uFEFF${words.replaceAll('\n', '\r\n\r\n')}`)],
  ]
  for (const [name, bytes] of encodings)
    it(`reads ${name}`, async () => {
      const { code, out } = await check(bytes)
      assert.equal(code, 1)
      assert.match(out, /read → "Bogotà"/)
    })

  it('names a file that is not UTF-8', async () => {
    const { code, err } = await check(Buffer.from(words, 'latin1'))
    assert.equal(code, 2)
    assert.match(err, /history\.jsonl is not UTF-8 text\. Save it as UTF-8/)
  })

  it('prints whole numbers with all their digits, also as JSON', async () => {
    const ids = history(
      '0 invoke write 1152921504606846977',
      '0 ok write',
      '1 invoke read',
      '1 ok read 1152921504606846978',
    )
    for (const more of [[], ['--json']]) {
      const { code, out } = await check(ids, ...more)
      assert.equal(code, 1)
      assert.match(out, /1152921504606846978/)
    }
  })

  it('exits with 2 for a model that it does not know', async () => {
    assert.equal((await check(stale, '--model', 'stack')).code, 2)
  })
})
