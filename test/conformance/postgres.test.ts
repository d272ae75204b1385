/** The PostgreSQL engine passes the conformance suite, directly, through a pooler in transaction mode, and with a synchronous standby. */
import { after, before, describe } from 'node:test'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { trimLog } from '../../src/engines/postgres/keys/postgres-watches.ts'
import { sample } from '../support/effort.ts'
import { makeLinesBusyAtTimes } from '../support/busy-lines.ts'
import { needsPooler, TestPostgres } from '../support/postgres.ts'
import { shadowCatalog } from '../support/shadow-catalog.ts'
import { engineConformance, type MakeEngines } from './engine.ts'
import { runStoreConformance } from './run-store.ts'
import { borrowEngine } from '../../src/engines/postgres/lending/borrowed-engine.ts'
import { lendEngine } from '../../src/engines/postgres/lending/engine-lender.ts'

function conformance(name: string, makeEngines: MakeEngines): void {
  engineConformance(name, makeEngines)
  runStoreConformance(name, makeEngines)
}

describe('on real servers', { ...needsPooler, concurrency: 2 }, () => {
  let server: TestPostgres
  let primary: TestPostgres
  const ports = { directly: 0, 'through PgBouncer': 0, 'with a standby': 0 }
  before(async () => {
    makeLinesBusyAtTimes()
    // The engine must not depend on these defaults.
    server = await TestPostgres.start({
      settings: { default_transaction_isolation: 'serializable', synchronous_commit: 'off' },
    })
    await shadowCatalog(server)
    primary = await TestPostgres.start({ settings: { default_transaction_isolation: 'repeatable read' } })
    await primary.addStandby()
    Object.assign(ports, {
      directly: server.port,
      'through PgBouncer': await server.pooler(),
      'with a standby': primary.port,
    })
  })
  after(() => Promise.all([server.close(), primary.close()]))

  function enginesOf(way: keyof typeof ports): MakeEngines {
    return () => {
      const address = server.newSystem(ports[way])
      const opened: PostgresEngine[] = []
      return Promise.resolve({
        isConsecutive: false,
        findsExhausted: true,
        open: () => openPostgresEngine({ address }).then((engine) => (opened.push(engine), engine)),
        compact: (engine) => trimLog((engine as PostgresEngine).database, 0, 0),
        [Symbol.asyncDispose]: async () => void (await Promise.all(opened.map((engine) => engine.close()))),
      })
    }
  }

  // The orders differ, so that the samples have each way at least once: the borrowed engines below connect directly.
  for (const way of sample(['with a standby', 'directly', 'through PgBouncer'] as const))
    engineConformance(`PostgreSQL ${way}`, enginesOf(way))
  for (const way of sample(['through PgBouncer', 'directly', 'with a standby'] as const))
    runStoreConformance(`PostgreSQL ${way}`, enginesOf(way))

  conformance('PostgreSQL, borrowed by a thread', async () => {
    const address = server.newSystem()
    const stack = new AsyncDisposableStack()
    const lender = stack.use(await openPostgresEngine({ address }))
    return {
      isConsecutive: false,
      findsExhausted: true,
      async open() {
        const { port1, port2 } = new MessageChannel()
        lendEngine(lender, port1)
        return stack.use(await borrowEngine(port2, address))
      },
      compact: () => trimLog(lender.database, 0, 0),
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    }
  })
})
