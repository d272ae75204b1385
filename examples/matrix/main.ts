/**
 * Three members multiply two matrices in shared memory.
 *
 *     node examples/matrix/main.ts            in a system of its own
 *     node examples/matrix/main.ts --joined   on the daemons of your system, which may be on several hosts
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join as joinPath } from 'node:path'
import { down, join, up } from 'cardumen'
import type * as rows from './rows.ts'

const order = 384
const cells = order * order
const path = `/examples/matrices-${process.pid}`

await using stack = new AsyncDisposableStack()
let location = {}
if (!process.argv.includes('--joined')) {
  const home = await mkdtemp(joinPath(tmpdir(), 'matrix-'))
  stack.defer(() => rm(home, { recursive: true, force: true }))
  location = { home, engine: 'sqlite' }
  stack.defer(async () => void (await down(location)))
  await up({ ...location, members: 3, threads: 1 })
}
const system = stack.use(await join(location))
const daemons = system.members().filter(({ tags }) => 'daemon' in tags)
if (daemons.length === 0) throw new Error('The system has no daemons: run "cardumen up".')

const segment = await system.segments.create(path, { sizeBytes: 3 * cells * Float64Array.BYTES_PER_ELEMENT })
stack.defer(async () => {
  await segment.destroy()
  await system.directory.remove(path)
})
const region = stack.use(await system.map(segment, { protection: 'read-write' }))
// A[i][k] = i + 1 and B[k][j] = k + j, so each element of the product has a formula.
await region.update(Float64Array, 0, 2 * cells, (numbers) => {
  for (let at = 0; at < cells; at++) {
    const [row, column] = [Math.floor(at / order), at % order]
    numbers[at] = row + 1
    numbers[cells + at] = row + column
  }
})

const rowAt = (part: number): number => Math.round((part * order) / daemons.length)
await Promise.all(
  daemons.map(async ({ id }, part) => {
    const { multiply } = system.import<typeof rows>(new URL('./rows.ts', import.meta.url), { on: id })
    console.log(`${id}: ${await multiply(path, order, rowAt(part), rowAt(part + 1))}`)
  }),
)

const product = await region.view(Float64Array, 2 * cells, 3 * cells)
const expected = (at: number): number => (Math.floor(at / order) + 1) * order * ((order - 1) / 2 + (at % order))
const wrong = product.filter((value, at) => value !== expected(at)).length
console.log(`${daemons.length} members computed ${cells} elements, and ${wrong} are wrong.`)
