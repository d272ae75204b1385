/** The version of a module does not depend on its line ends, and older stored versions still name it. */
import assert from 'node:assert/strict'
import * as nodeCrypto from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import type { ModuleVersion } from '../../../platform/project.ts'
import { ProjectFiles } from './project-files.ts'

type Texts = readonly [module: string, imported: string]

const lf: Texts = ["import './b.ts'\nexport const a = 1\n", 'export const b = 2\n']
const crlf: Texts = [lf[0].replaceAll('\n', '\r\n'), lf[1].replaceAll('\n', '\r\n')]
const mixed: Texts = [crlf[0], lf[1]]

/** An older stored digest is that of the bytes. */
function storedDigest(texts: Texts): string {
  return nodeCrypto.hash('sha1', texts.map((text) => nodeCrypto.hash('sha1', text)).join(), 'base64url')
}

function withVersion(texts: Texts, check: (version: ModuleVersion) => void): void {
  using folder = temporaryFolder()
  writeFileSync(join(folder.path, 'a.ts'), texts[0])
  writeFileSync(join(folder.path, 'b.ts'), texts[1])
  check(new ProjectFiles(folder.path).versionOf(join(folder.path, 'a.ts')))
}

for (const [name, texts] of Object.entries({ lf, crlf, mixed }))
  it(`a checkout with ${name} line ends has the version of one with LF, and answers to those stored earlier`, () => {
    withVersion(texts, (version) => {
      assert.equal(version.digest, storedDigest(lf))
      for (const stored of [texts, lf, crlf]) assert.ok(version.hasDigest(storedDigest(stored)))
      assert.ok(!version.hasDigest(storedDigest([texts[0], 'export const b = 3\r\n'])))
    })
  })
