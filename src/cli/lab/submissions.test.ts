/** Whose files are whose, in folders, downloads of course platforms and zips. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { crc32, deflateRawSync } from 'node:zlib'
import { temporaryFolder } from '../../../test/support/temporary-folder.ts'
import { type StudentWork, workIn } from './submissions.ts'

type Files = Readonly<Record<string, string | Buffer>>

const root = temporaryFolder().path

/** Has only the fields that the reader uses. */
function zipOf(files: Files, declaredBytes?: number): Buffer {
  const data: Buffer[] = []
  const directory = Object.entries(files).flatMap(([name, content]) => {
    const [head, packed] = [Buffer.alloc(46), deflateRawSync(content)]
    const sizes = { 20: packed.length, 24: declaredBytes ?? Buffer.byteLength(content), 28: Buffer.byteLength(name) }
    const fields = { 0: 0x02_01_4b_50, 10: 8, 16: crc32(content), ...sizes, 42: Buffer.concat(data).length }
    for (const [at, value] of Object.entries(fields)) head.writeUInt32LE(value, Number(at))
    data.push(Buffer.alloc(30), packed)
    return [head, Buffer.from(name)]
  })
  const end = Buffer.from('PK\u0005\u0006'.padEnd(22, '\0'))
  end.writeUInt16LE(Object.keys(files).length, 10)
  end.writeUInt32LE(Buffer.concat(data).length, 16)
  return Buffer.concat([...data, ...directory, end])
}

function found(files: Files, path = ''): StudentWork[] {
  const folder = join(mkdtempSync(join(root, 'case')), 'class')
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), content)
  }
  return workIn(join(folder, path), 'replays')
}

function rowOf({ name, submissions, isIncomplete }: StudentWork): string {
  return [`${name}:`, ...submissions.map(({ exercise }) => exercise.name), ...(isIncomplete ? ['?'] : [])].join(' ')
}

const named = (...names: string[]): Files => Object.fromEntries(names.map((name) => [name, '']))
const attempt = 'attempt_2026-10-01-10-52-33'
const layouts: Readonly<Record<string, readonly [Files, ...rows: string[]]>> = {
  'one student': [named('break-lock.txt', 'my-write-store.ts', 'src/a.ts'), 'class: break-lock write-store'],
  Moodle: [
    named('Ana Paz_12_assignsubmission_file_write-store.ts', 'Ana Paz_13_assignsubmission_file_a.pdf'),
    'Ana Paz_12: write-store',
    'Ana Paz_13: ?',
  ],
  'Moodle with folders': [
    named('Ana_12_assignsubmission_file/write-store.ts', 'Ana_12_assignsubmission_onlinetext/onlinetext.html'),
    'Ana_12: write-store',
  ],
  'folders around the class': [
    named('a/b/ana/write-store.ts', 'a/b/eva/write-store.ts'),
    'ana: write-store',
    'eva: write-store',
  ],
  'a folder for each exercise': [
    named('break-lock/ana/break-lock.txt', 'write-store/ana/write-store.ts', 'write-store/eva/write-store.ts'),
    'ana: break-lock write-store',
    'eva: write-store',
  ],
  sections: [
    named('A/ana/write-store.ts', 'A/eva/write-store.ts', 'B/ana/write-store.ts'),
    'A/ana: write-store',
    'A/eva: write-store',
    'B/ana: write-store',
  ],
  'a download for each section': [
    named(...['A/paz_1', 'A/ruiz_2', 'B/sol_3'].map((start) => `${start}_2084_write-store.ts`)),
    'A/paz_1: write-store',
    'A/ruiz_2: write-store',
    'B/sol_3: write-store',
  ],
  'a student with two versions': [
    named('ana/v1/write-store.ts', 'ana/v2/write-store.ts', 'eva/write-store.ts'),
    'ana: write-store write-store',
    'eva: write-store',
  ],
  "a teacher's notes": [{ 'notes.txt': 'Due on Monday', 'ana/write-store.ts': '' }, 'ana: write-store'],
  'stray answers': [{ 'eva.txt': 'a = 4', 'ana/write-store.ts': '' }, 'class: ?', 'ana: write-store'],
  'a stray schedule in Spanish': [{ 'eva.txt': 'llama m1', 'ana/write-store.ts': '' }, 'class: ?', 'ana: write-store'],
  'a deep folder': [
    named('ana/a/b/c/d/e/write-store.ts', 'eva/write-store.ts'),
    'ana: write-store',
    'eva: write-store',
  ],
  Canvas: [
    { ...named('pazana_LATE_34_2084_write-store-1.ts'), 'ruizeva_35_2085_a.zip': zipOf(named('a/break-lock.txt')) },
    'pazana_34: write-store',
    'ruizeva_35: break-lock',
  ],
  Blackboard: [named(`break-lock_apaz_${attempt}.txt`, `break-lock_apaz_${attempt}_mine.txt`), 'apaz: break-lock'],
  'files without owners': [
    named('Ana - write-store.ts', 'write-store - Eva.ts', 'write-store(1).ts'),
    'Ana: write-store',
    'Eva: write-store',
    'write-store(1).ts: write-store',
  ],
  'misnamed files': [
    {
      'a/Break Lock': '',
      'b/task.ts': '// write-store: A',
      'c/WriteStore.ts.txt': 'export {}',
      'd/a.ts': '',
      'e.zip': '',
    },
    'a: break-lock',
    'b: write-store',
    'c: write-store',
    'd: ?',
    'e: ?',
  ],
}

for (const [name, [files, ...rows]] of Object.entries(layouts))
  test(`${name}: the rows are the same in a folder and in a zip`, () => {
    assert.deepEqual(found(files).map(rowOf), rows)
    const wrapped = Object.fromEntries(Object.entries(files).map(([path, content]) => [`all/${path}`, content]))
    for (const zipped of [files, wrapped])
      assert.deepEqual(found({ 'class.zip': zipOf(zipped) }, 'class.zip').map(rowOf), rows)
  })

test('an only student with a backup stays one student, and the remark names both files', () => {
  const [ana] = found(named('ana/old/write-store.ts', 'ana/write-store.ts'))
  assert.match(ana?.remarks[0]?.en ?? '', /ana\/old\/write-store.ts, ana\/write-store.ts/)
})

test('no name in a zip leads out of it', () => {
  const [ana] = found({ 'ana.zip': zipOf(named('../../break-lock.txt', String.raw`/..\write-store.ts`)) })
  assert.deepEqual(
    ana?.submissions.map(({ parts }) => parts.join('/')),
    ['ana.zip/break-lock.txt', 'ana.zip/write-store.ts'],
  )
})

test('a zip is not inflated beyond its limits, whatever it declares', () => {
  const large = { 'break-lock.txt': Buffer.alloc(5_000_000, 'a') }
  const texts = found({ 'a.zip': zipOf(large), 'b.zip': zipOf(large, 10) }).flatMap(({ submissions }) =>
    submissions.map(({ text }) => text?.()),
  )
  assert.deepEqual(texts, [undefined, undefined])
  assert.deepEqual(found({ 'a.zip': zipOf({ 'b.zip': zipOf({ 'c.zip': zipOf(large) }) }) }).map(rowOf), ['class: ?'])
})

test('only a submission in UTF-8 has a text', () => {
  const textOf = (bytes: Buffer): string | undefined => found({ 'break-lock.txt': bytes })[0]?.submissions[0]?.text?.()
  assert.equal(textOf(Buffer.from('\uFEFF# número')), '# número')
  for (const bytes of [Buffer.from('# número', 'latin1'), Buffer.from('a = 1', 'utf16le')])
    assert.equal(textOf(bytes), undefined)
})
