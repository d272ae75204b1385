/**
 * The conformance suite of run stores: every sentence of `src/platform/run-store.ts` as a test.
 *
 * Examples state the rules, generated operations compare a store with a plain model, and concurrent clients look for
 * races. The tests share one system, which is emptied after each.
 */
import { after, afterEach, before, describe } from 'node:test'
import type { MakeEngines } from './engine.ts'
import { describeModel } from './run-store-against-model.ts'
import { RunBed } from './run-store-bed.ts'
import { describeClaims } from './run-store-claims.ts'
import { describeRaces } from './run-store-races.ts'
import { describeReads } from './run-store-reads.ts'
import { describeWaits } from './run-store-waits.ts'
import { describeWrites } from './run-store-writes.ts'

export function runStoreConformance(name: string, makeEngines: MakeEngines): void {
  describe(`run store conformance: ${name}`, { concurrency: 1 }, () => {
    const bed = new RunBed()
    before(async () => bed.open(await makeEngines()))
    afterEach(() => bed.clear())
    after(() => bed.close())

    describeWrites(bed)
    describeReads(bed)
    describeClaims(bed)
    describeWaits(bed)
    describeModel(bed)
    describeRaces(bed)
  })
}
