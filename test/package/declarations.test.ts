/** What an editor shows of the package: a comment for each export, a name for each type, and nothing internal. */
import assert from 'node:assert/strict'
import { before, describe, it } from 'node:test'
import { type Declaration, exportsOf, mentionedBy, publishedFiles } from '../../scripts/declarations.ts'
import { entryPoints, makePackage } from '../../scripts/package.ts'
import { slow } from '../support/effort.ts'
import { installing } from '../support/installing.ts'

/** Released constructors and hooks name these, but only Cardumen itself calls them. */
const parts = new Set([
  ...[
    'Member',
    'DirectoryConnection',
    'RunServerOptions',
    'ProcessClient',
    'Process',
    'StreamOptions',
    'Asker',
    'WireClient',
    'ExpectedRow',
  ],
  ...[
    'StartedChild',
    'Packed',
    'ThreadLocalState',
    'TableState',
    'RegisterFileState',
    'BankConnection',
    'CustomerTable',
  ],
  ...['ThreadRecord', 'Parking', 'End', 'Served', 'Site', 'LockOrder', 'Held'],
])
/** What the compiler computes the parameters of a checked function from, and `Foreign`. An editor shows only the result. */
const computed = new Set(['Inputs', 'Outputs', 'Further', 'WithOptionalEnd', 'foreignForms'])

describe('the published declarations', slow, () => {
  let texts: ReadonlyMap<string, string>
  let exported: readonly Declaration[]
  const idOf = ({ path, name }: Declaration): string => `${name} in ${path}`
  before(async () => {
    await makePackage()
    texts = publishedFiles(entryPoints)
    exported = entryPoints.flatMap((path) => exportsOf(path, texts))
    assert.ok(exported.length > 500)
  }, installing)

  it('have a comment for every export', () => {
    assert.deepEqual(exported.filter(({ text }) => !text.startsWith('/**')).map(idOf), [])
  })

  it("export every type that an export mentions: from an entry point, or an algorithm's from its module", () => {
    const ids = new Set(exported.map(idOf))
    const unexported = exported.flatMap((each) => {
      const isAlgorithm = each.path.startsWith('src/lab/') && each.text.includes('declare const')
      return mentionedBy(each, texts).filter((type) =>
        isAlgorithm
          ? !/^export /m.test(type.text)
          : !ids.has(idOf(type)) && !parts.has(type.name) && !computed.has(type.name),
      )
    })
    assert.deepEqual(unexported.map(idOf), [])
  })

  it('leave out what is internal', () => {
    assert.deepEqual(
      [...texts].filter(([, text]) => /@internal|\binternals\b/.test(text)).map(([path]) => path),
      [],
    )
    assert.doesNotMatch(texts.get('src/system/system.ts') ?? assert.fail(), /\bMember\b/)
    assert.ok(!texts.has('src/cli/command-line.ts'))
  })
})
