/** Suite `hosts`: what several machines add. Each part has a file, and starts what it needs on this machine. */
import { inParts, type Suite } from '../harness/suite.ts'
import { measureCrowd } from './crowd.ts'
import { measureDeaths } from './deaths.ts'
import { measureEtcd } from './etcd.ts'
import { measureLinks } from './links.ts'
import { measureMigration } from './migration.ts'
import { measureVersions } from './module-versions.ts'

export const hostsSuite: Suite = inParts('hosts', 'the etcd engine, and members on several hosts', {
  etcd: measureEtcd,
  links: measureLinks,
  versions: measureVersions,
  migration: measureMigration,
  crowd: measureCrowd,
  deaths: measureDeaths,
})
