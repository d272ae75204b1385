/** The sources run on Node 26, so these tests look for what Node 22.18 lacks, also on paths that the short suite does not take. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { join } from 'node:path'
import process from 'node:process'
import { describe, it } from 'node:test'
import { isTest, layerOf, page } from '../../scripts/layers.ts'
import { sourceFiles, withoutComments } from '../../scripts/source-files.ts'
import { root } from '../../scripts/tools.ts'
import { slow } from '../support/effort.ts'
import { install } from './older-node.ts'

const cure = 'Node 22.18 or 24.0 lacks this. Do without it, or add a substitute to src/base/newer-built-ins.ts.'
const lacking = [
  /\b(?:RegExp\.escape|Atomics\.pause|Math\.(?:f16round|sumPrecise)|Iterator\.(?:concat|zip)|import\.meta\.main)\b/,
  /\b(?:Float16Array|URLPattern|CloseEvent|mkdtempDisposable(?:Sync)?|navigator\.locks)\b/,
  /\.(?:[gs]etFloat16|getOrInsert(?:Computed)?|toBase64|toHex)\(|Uint8Array\.from(?:Base64|Hex)/,
  // Options of AsyncLocalStorage, and flags inside a regular expression.
  /new AsyncLocalStorage(?:<.*>)?\(\{|\(\?-?[ims]+:/,
  // Loading SQLite prints a warning there.
  /^import (?!type).* 'node:sqlite'/m,
]
/** These parts need Node 24. */
const exempt = /^src\/threads\//

describe('the sources', () => {
  it('name no built-in that the oldest Node lacks', () => {
    const found = sourceFiles(root, ['src'], ['.ts'])
      .filter(({ path }) => !isTest(path) && layerOf(path) !== page && !exempt.test(path))
      .flatMap(({ path, text }) =>
        lacking.flatMap((pattern) => {
          const use = pattern.test(text) && pattern.exec(withoutComments(text))?.[0]
          return use ? `${path}: ${use}` : []
        }),
      )
    assert.equal(found.length, 0, [cure, ...found].join('\n'))
  })

  it('compile against the declarations of the oldest Node', slow, async () => {
    const folder = await install('oldest-node-types', { '@types/node': '22.18.0' })
    const lib = [
      'ES2024',
      'ES2025.Collection',
      'ES2025.Iterator',
      'ES2025.Promise',
      'ESNext.Array',
      'ESNext.Disposable',
      'ESNext.Error',
    ]
    const config = {
      extends: '../../tsconfig.base.json',
      compilerOptions: { composite: false, declaration: false, noEmit: true, typeRoots: ['node_modules/@types'], lib },
      include: ['../../src'],
      exclude: ['**/*.test.ts', '**/fixtures', 'console/page'].map((path) => `../../src/${path}`),
    }
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
    const compiler = ['node_modules/typescript/bin/tsc', '-p', folder]
    const { stdout } = spawnSync(process.execPath, compiler, { cwd: root, encoding: 'utf8' })
    assert.match(stdout, /^src\/threads\/.*'pause' does not exist/m)
    // Node 22.18 has these, and only its declarations lack them.
    const undeclared = /'(?:setReturnArrays|(?:Subtle)?Crypto|Buffer<ArrayBufferLike>)'/
    const found = stdout.split('\n').filter((line) => /^\S/.test(line) && !exempt.test(line) && !undeclared.test(line))
    assert.equal(found.length, 0, [cure, ...found].join('\n'))
  })
})

describe('the substitutes for newer built-ins', async () => {
  const source = stripTypeScriptTypes(readFileSync(join(root, 'src/base/newer-built-ins.ts'), 'utf8'))
  const own = (await import(`data:text/javascript,${encodeURIComponent(`const globalThis = {}\n${source}`)}`)) as {
    Stack: typeof DisposableStack
    AsyncStack: typeof AsyncDisposableStack
  }

  async function storyOf(Stack: typeof DisposableStack | typeof AsyncDisposableStack): Promise<unknown[]> {
    const story: unknown[] = []
    const fail = (text: string): never => {
      story.push(text)
      throw text
    }
    try {
      await using first = new Stack() as AsyncDisposableStack
      first.use(undefined)
      first.use({ [Symbol.dispose]: () => fail('used') })
      story.push(first.adopt('adopted', fail))
      first.defer(() => void story.push('deferred'))
      await using moved = first.move()
      story.push(first.disposed, moved.disposed)
      assert.throws(() => first.defer(() => undefined), ReferenceError)
    } catch (thrown) {
      const { name, error, suppressed } = thrown as SuppressedError
      story.push(name, error, suppressed)
    }
    return story
  }

  it('dispose in the order of the real stacks, and with their errors', async () => {
    assert.notEqual(own.Stack, DisposableStack)
    assert.deepEqual(await storyOf(own.Stack), await storyOf(DisposableStack))
    assert.deepEqual(await storyOf(own.AsyncStack), await storyOf(AsyncDisposableStack))
  })
})
