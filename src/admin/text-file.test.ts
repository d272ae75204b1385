/** Text files are UTF-8, and the refusal of any other names the file. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, it } from 'node:test'
import { temporaryFolder } from '../../test/support/temporary-folder.ts'
import { isCardumenError } from '../base/cardumen-error.ts'
import { readTextSync } from '../os/text-decoding.ts'
import { importSettings, readText, readTextLines, textPieces } from './text-file.ts'

const folder = temporaryFolder().path

const text = '{"name":"Bogotá"}\r\n{"name":"Αθήνα 北京 🐟"}\r\n'

function written(content: Uint8Array | string): string {
  const path = join(folder, 'file.jsonl')
  writeFileSync(path, content)
  return path
}

function utf16(content: string, order: 'le' | 'be'): Buffer {
  const bytes = Buffer.from(content, 'utf16le')
  return order === 'le' ? bytes : bytes.swap16()
}

function refusal(message: RegExp): (error: unknown) => boolean {
  return (error) => {
    assert.ok(isCardumenError(error, 'option-invalid'), String(error))
    assert.match(error.message, message)
    return true
  }
}

describe('a text file', () => {
  it('is read as it was written, with or without a byte order mark', async () => {
    for (const mark of ['', '\uFEFF'])
      for (const content of ['', 'a', text, text.repeat(5_000), `x${text.repeat(5_000)}`]) {
        assert.equal(await readText(written(mark + content), Infinity), content)
        assert.equal(readTextSync(written(mark + content), Infinity), content)
      }
  })

  it('comes in pieces that together are the whole', async () => {
    const pieces = await Array.fromAsync(textPieces(written(text.repeat(10_000))))
    assert.ok(pieces.length > 3)
    assert.equal(pieces.join(''), text.repeat(10_000))
  })

  const notText: Readonly<Record<string, Uint8Array | string>> = {
    'in UTF-16 with a mark': utf16(`\uFEFF${text}`, 'le'),
    'in UTF-16LE that is valid UTF-8': utf16('ab\r\n', 'le'),
    'in UTF-16BE that is valid UTF-8': utf16('ab\r\n', 'be'),
    'with one late letter of Windows-1252': Buffer.from(`${'a\n'.repeat(100_000)}Bogotá\n`, 'latin1'),
    'that ends inside a character': Buffer.from('Bogotá').subarray(0, -1),
    'with names that NUL separates': 'a\0b\0',
  }
  for (const [what, content] of Object.entries(notText))
    it(`${what} is refused by its name`, async () => {
      const expected = refusal(/file\.jsonl is not UTF-8 text.*\. Save it as UTF-8\.$/)
      await assert.rejects(readText(written(content), Infinity), expected)
      assert.throws(() => readTextSync(written(content), Infinity), expected)
    })

  it('that is absent, a folder or too large is named in the refusal', async () => {
    mkdirSync(join(folder, 'inner'))
    await assert.rejects(readText(join(folder, 'none'), Infinity), refusal(/^\/.*\/none does not exist\.$/))
    await assert.rejects(readText(join(folder, 'inner'), Infinity), refusal(/^\/.*\/inner is a folder, not a file\.$/))
    await assert.rejects(readText(written('12345'), 4), refusal(/file\.jsonl is larger than 4 bytes/))
  })
})

describe('other files that commands read', () => {
  it('a password or certificate has a bound', () => {
    assert.throws(() => readTextSync(written(text), 10), refusal(/is larger than 10 bytes/))
  })

  it('a configuration is refused by name if a file of its own is not UTF-8', async () => {
    const load = (name: string, content: Buffer): Promise<object> => {
      writeFileSync(join(folder, name), content)
      return importSettings(pathToFileURL(join(folder, name)).href)
    }
    const source = "export default 'Bogotá'\r\n"
    assert.deepEqual({ ...(await load('a.mjs', Buffer.from(`\uFEFF${source}`))) }, { default: 'Bogotá' })
    await assert.rejects(load('b.mjs', utf16(`\uFEFF${source}`, 'le')), refusal(/b\.mjs is not UTF-8/))
    writeFileSync(join(folder, 'city.mjs'), source, 'latin1')
    await assert.rejects(load('c.mjs', Buffer.from("import './city.mjs'")), refusal(/city\.mjs is not UTF-8/))
  })
})

it('lines may end as on Unix, Windows or an old Mac, also within one file', async () => {
  for (const end of ['\n', '\r\n', '\r', '\r\r\n'])
    for (const last of [end, '\n'])
      assert.deepEqual(await readTextLines(written(`a b${end}c${last}`), 100), ['a b', 'c', ''])
})

it('lists that were joined keep their lines, and lose their byte order marks', async () => {
  for (const end of ['', '\n', '\r\n'])
    assert.deepEqual(await readTextLines(written(`\uFEFFa${end}\uFEFF\uFEFFb${end}\uFEFFc`), 100), ['a', 'b', 'c'])
})
