/** Each feature on a small input and on ten times as much, beside a floor. It finds what is out of line, not a loss of a tenth. */
import type { Engine } from '../day/plans.ts'
import { aboveFloor, ratio } from '../harness/figure.ts'
import { median } from '../harness/statistics.ts'
import { type Context, inParts, type Row, type Suite, type SuiteResult } from '../harness/suite.ts'
import { skipped } from '../postgres/server.ts'
import { FEATURES } from './features.ts'
import { startStage } from './stage.ts'

const FLOOR_SAMPLES = 3
/** A shorter time says nothing about growth. */
const NOISE_MS = 5

export const featuresSuite: Suite = inParts('features', 'bulk changes, messages, commands, HTTP and SQL, by size', {
  sqlite: (context) => measure(context, 'SQLite'),
  postgres: (context) => measure(context, 'PostgreSQL'),
})

async function measure(context: Context, engine: Engine): Promise<SuiteResult> {
  const { only, fraction } = context.effort
  await using stack = new AsyncDisposableStack()
  const stage = await startStage(stack, context, engine)
  if (stage === undefined) return skipped
  const rows: Row[] = []
  for (const [at, feature] of FEATURES.entries()) {
    if (feature.needsPostgres === true && engine !== 'PostgreSQL') continue
    if (only?.some((word) => feature.what.startsWith(word)) === false) continue
    const smallSize = Math.ceil((fraction * feature.size) / 10)
    const size = 10 * smallSize
    context.progress.say(feature.what)
    const smallMs = await feature.measure({ ...stage, size: smallSize, name: `small${at}` })
    const largeMs = await feature.measure({ ...stage, size, name: `large${at}` })
    const floorMs: number[] = []
    while (floorMs.length < FLOOR_SAMPLES) floorMs.push(await feature.floor.measure(stage.bare, size))
    const floor = { name: feature.floor.name, values: [median(floorMs)] }
    const row = aboveFloor(`${feature.what}: ${size.toLocaleString('en')}`, 'ms', [largeMs], floor)
    rows.push({ ...row, peers: smallMs < NOISE_MS ? [] : [ratio('a tenth', [largeMs], [smallMs])] })
  }
  return { rows, skipped: [], raw: {} }
}
