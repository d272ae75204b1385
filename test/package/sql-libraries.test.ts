/** The transactions of the common SQL libraries, each installed beside the packed package. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { installing } from '../support/installing.ts'
import { needsPooler, TestPostgres } from '../support/postgres.ts'
import { InstalledApp } from './fixtures/installed-app.ts'

it('pg, postgres, Drizzle, Knex, Kysely, Prisma, Sequelize and TypeORM lend their transactions, through a pooler', {
  ...needsPooler,
  ...installing,
}, async (test) => {
  const app = await InstalledApp.install(test, 'sql-libraries', 'test/package/fixtures')
  if (app === undefined) return
  await using server = await TestPostgres.start()
  // Generating needs no schema engine, so Prisma must not download one.
  await app.run('CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY=/bin/false node_modules/.bin/prisma generate')
  await app.checkTypes()
  const checks = app.start(['main.ts'], { DATABASE_URL: server.urlAt(await server.pooler()) })
  assert.equal(await checks.ended, 0, checks.output)
  assert.equal(
    checks.output,
    'prisma\npg\npostgres\ndrizzle\ndrizzle-on-postgres\nkysely\nknex\nsequelize\ntypeorm\ntypeorm-runner\n',
  )
})
