/**
 * The experiments of the course end as its pages say.
 *
 * A command that ends in `# breaks CLAIM` must violate that claim, and any other must succeed. A block that opens with
 * ```diff ALGORITHM CLAIM is an edit of a textbook machine, after which the explorer must find that violation.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { lessons } from '../../../scripts/reference/lessons.ts'
import { root } from '../../../scripts/tools.ts'
import { Sandbox } from '../../cli/fixtures/sandbox.ts'
import { isThorough, slow } from '../../support/effort.ts'

const sandbox = new Sandbox()
after(() => sandbox[Symbol.asyncDispose]())

/** The rows from which the pages take their figures. */
const quotedRows: Readonly<Record<string, readonly RegExp[]>> = {
  'tables allocation': [/n x M\/M\/1 .* 5\n/, /theory: M\/M\/n .* 1\.43\n/],
  'tables clocks': [/m3\.1 .* 1\.3 +\[0 0 1\]/, /m2\.2 .* 3\.2 +\[1 2 0\]/],
  'tables exclusion': [/messages +9 +3 +3 +3 /, /messages +9 +2\(n-1\) +16 +16 /],
  'tables election': [/lowest starts +5 .* 19 +19 /, /second highest starts +5 .* 4 +4 /],
  'tables transactions': [/ask=all +4 +0 /, /three-phase-commit +0 +0 /],
  'tables deadlock': [/wait-die +\d+ +75 /, /wound-wait +\d+ +23 /, /chandy-misra-haas +\d+ +12 /],
  'tables agreement': [/paxos +none +wait +decide /, /paxos +small-quorum +decide +decide /],
  'tables files': [/59\.049 +59\.049/, /99\.144 +99\.144/, /99\.999 +99\.999/],
  'tables memory': [/sequential +yes +yes +no /, /causal +yes +yes +yes /],
  'tables groups': [/9 +n\(n-1\) +72 +72 /, /PB, r=0: messages +9 +n +9 +9 /, /PB, r=0: multicasts +9 +2 +2 +2 /],
  'tables fault-tolerance': [/first +3 +49 +49 +50 /, /majority +3 +49 +none +49 /],
}

async function assertEnds(args: readonly string[], brokenClaim: string | undefined): Promise<string> {
  const { code, stdout, stderr } = await sandbox.run(args, { env: { LC_ALL: 'C' } })
  assert.equal(code, brokenClaim === undefined ? 0 : 1, stdout + stderr)
  if (brokenClaim !== undefined)
    assert.match(stdout, new RegExp(`(?:violated: |breaks ")${brokenClaim}[:"]`), stdout + stderr)
  return stdout
}

const read = (path: string): string => readFileSync(join(root, path), 'utf8')

// languages.test.ts shows that the Spanish pages have the same blocks.
for (const page of [...lessons.filter((path) => !path.endsWith('.es.md')), 'docs/course/errata.md'])
  describe(page, slow, () => {
    const text = read(page)
    const commands = text.matchAll(/(?<=^(```sh playground\n)?)npx cardumen (.+?)(?: +# breaks (\S+))?$/gm)
    for (const [, playground, command = '', claim] of commands)
      it(command, async () => {
        const args = command.split(' ')
        if (playground === undefined) {
          const printed = await assertEnds(args, claim)
          for (const row of quotedRows[command] ?? []) assert.match(printed, row)
        } else if (args.includes('--break')) await assertEnds(args, '[\\w-]+')
        // Without an option it would run live, where the machine's speed decides what happens.
        else await assertEnds([...args, '--simulate', '--seeds', isThorough ? '3' : '1'], undefined)
      })

    for (const [, name = '', claim, diff = ''] of text.matchAll(/^```diff (\S+) (\S+)\n([^]*?)^```$/gm))
      it(`the edit of ${name} breaks ${claim}`, async () => {
        const stem = name.replace(/^textbook-/, '')
        const [before = '', edited = ''] = [/(?<=^-).*\n/gm, /(?<=^\+).*\n/gm].map((side) => diff.match(side)?.join(''))
        const source = read(`src/lab/textbook/${stem}.ts`)
        assert.ok(source.includes(before), `${stem}.ts does not have the line ${before}`)
        writeFileSync(join(sandbox.folder, `${name}.mts`), source.replace(before, edited))
        writeFileSync(
          join(sandbox.folder, `${name}.mjs`),
          `import * as paired from '${pathToFileURL(join(root, `src/lab/textbook/paired/${stem}-in-lab.ts`)).href}'
          import * as edited from './${name}.mts'
          export default { ...Object.values(paired)[0], ...Object.values(edited)[0] }`,
        )
        await assertEnds(['lab', `${name}.mjs`, '--explore'], claim)
      })
  })
