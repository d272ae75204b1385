/** A file that does not parse never replaces the last good one in a running process. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { describe, it } from 'node:test'
import { readRenewal } from '../../src/engines/postgres/connection/postgres-credentials.ts'
import { passwordInFile } from '../../src/engines/postgres/connection/password-file.ts'
import { capacityOf } from '../../src/compute/node/detached/pool/host-capacity.ts'
import { readHostFile } from '../../src/core/node/hosts/host-file.ts'
import { homesOf, hostSetting } from '../../src/core/node/local/host-settings.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

interface Row {
  /** The text of the file, with a number in its setting. */
  readonly textWith: (value: number) => string
  readonly read: (folder: string, path: string) => unknown
}

const pem = 'PEM'
const login = { host: 'db', port: 5432, database: 'shop', user: 'app' }
const files: Readonly<Record<string, Row>> = {
  'capacity.json': { textWith: (seats) => JSON.stringify({ seats }), read: (folder) => capacityOf(folder)['seats'] },
  'mount-point': { textWith: (value) => `/srv/${value}\n`, read: (folder) => hostSetting(folder, 'mount-point') },
  'multi-user': { textWith: (value) => `/homes/${value}`, read: (folder) => homesOf(folder)?.folder },
  lease: { textWith: (value) => `${value}\r\n`, read: (folder) => hostSetting(folder, 'lease') },
  'login.json': {
    textWith: (value) => JSON.stringify({ loginId: 'new', replaced: ['old'], password: String(value) }),
    read: (_, path) => readRenewal(path)?.password,
  },
  pgpass: {
    textWith: (value) => `db:5432:shop:app:${value}\n`,
    read: (_, passwordFile) => passwordInFile({ ...login, passwordFile }),
  },
  'host.json': {
    textWith: (value) =>
      JSON.stringify({
        ...{ format: 1, id: 'id', name: 'a', address: `host${value}`, systemId: 'system' },
        ...{ engine: { address: 'etcd://db/shop' }, authority: pem, certificate: pem, key: pem },
      }),
    read: (folder) => readHostFile(folder)?.address,
  },
}

describe('a running process', () => {
  for (const [name, { textWith, read }] of Object.entries(files))
    it(`keeps the last good ${name}, and follows its repair and its removal`, (test) => {
      const warnings = test.mock.method(process, 'emitWarning', () => undefined)
      using folder = temporaryFolder()
      const path = join(folder.path, name)
      const readAfter = (text: string): string => {
        writeFileSync(path, text, { mode: 0o600 })
        return String(read(folder.path, path))
      }
      const good = textWith(4000)
      assert.match(readAfter(good), /4000$/)
      const cuts = name.endsWith('.json') ? Array.from(good, (_, length) => good.slice(0, length)) : []
      for (const text of ['', '\n', 'null', '<html>', 'db:5432', ...cuts]) assert.match(readAfter(text), /4000$/, text)
      assert.equal(warnings.mock.callCount(), 1)
      assert.match(readAfter(textWith(5000)), /5000$/)
      rmSync(path)
      assert.equal(read(folder.path, path), undefined)
    })
})
