/** Environment files give the same variables however an editor has saved them. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { temporaryFolder } from '../../test/support/temporary-folder.ts'
import { readEnvFiles } from './env-files.ts'

const text = 'KEY=señor # why\nexport LINES="a\nb"\n'

describe('an environment file', () => {
  it('has the same variables with CRLF, CR or a byte order mark, and a later file has priority', () => {
    using folder = temporaryFolder()
    const [first, second] = [join(folder.path, 'first'), join(folder.path, 'second')]
    const crlf = `\uFEFF${text.replaceAll('\n', '\r\n')}`
    for (const bytes of [text, crlf, text.replaceAll('\n', '\r'), text.replace('\n', '\r')]) {
      writeFileSync(first, bytes)
      assert.deepEqual(readEnvFiles([first]), { KEY: 'señor', LINES: 'a\nb' })
    }
    writeFileSync(second, 'KEY=later')
    assert.deepEqual(readEnvFiles([first, second]), { KEY: 'later', LINES: 'a\nb' })
  })

  it('is refused by its name, never by its values', () => {
    using folder = temporaryFolder()
    const path = join(folder.path, '.env')
    assert.throws(() => readEnvFiles([path]), { code: 'option-invalid', message: /\.env does not exist/ })
    assert.throws(() => readEnvFiles([folder.path]), { code: 'option-invalid', message: /cannot be read/ })
    for (const bytes of [Buffer.from(text, 'latin1'), Buffer.from('KEY=1\n', 'utf16le'), `${text.repeat(100)}\0`]) {
      writeFileSync(path, bytes)
      assert.throws(() => readEnvFiles([path]), { code: 'option-invalid', message: /\.env is not(?!.*KEY)/ })
    }
  })
})
