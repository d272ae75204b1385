/** Suite `hosts`: what several machines add. Each part has a file, and starts what it needs on this machine. */
import type { Context, Suite, SuiteResult } from '../harness/suite.ts'
import { measureCrowd } from './crowd.ts'
import { measureDeaths } from './deaths.ts'
import { measureEtcd } from './etcd.ts'
import { measureLinks } from './links.ts'
import { measureMigration } from './migration.ts'
import { measureVersions } from './module-versions.ts'

const PARTS: Readonly<Record<string, (context: Context) => Promise<SuiteResult>>> = {
  etcd: measureEtcd,
  links: measureLinks,
  versions: measureVersions,
  migration: measureMigration,
  crowd: measureCrowd,
  deaths: measureDeaths,
}

export const hostsSuite: Suite = {
  name: 'hosts',
  about: 'the etcd engine, and members on several hosts',
  async run(context) {
    const results = new Map<string, SuiteResult>()
    for (const [name, measure] of Object.entries(PARTS)) results.set(name, await measure(context))
    return {
      rows: [...results.values()].flatMap(({ rows }) => rows),
      skipped: [...results.values()].flatMap(({ skipped }) => skipped),
      raw: Object.fromEntries(Array.from(results, ([name, { raw }]) => [name, raw])),
    }
  },
}
