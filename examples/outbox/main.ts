/**
 * A sign-up whose row and whose onboarding are kept together, or not at all, and a step that pays a bonus once.
 *
 *     DATABASE_URL=postgres://app:secret@localhost/shop node examples/outbox/main.ts
 *
 * It creates the table `example_users`, and the schemas `cardumen` and `cardumen_steps`.
 */
import { defineWork, join, step } from 'cardumen'
import { connect } from 'cardumen/client'
import pg from 'pg'

const engine = process.env['DATABASE_URL']
if (engine === undefined) throw new Error('Set DATABASE_URL to the URL of a PostgreSQL database.')
const pool = new pg.Pool({ connectionString: engine })
await pool.query('create table if not exists example_users (id serial primary key, email text, credit int default 0)')

const Users = defineWork('users', {
  async onboard(id: number): Promise<string> {
    // Whatever crashes, the credit is added once.
    const credit = await step.transaction('bonus', pool, async (transaction) => {
      const sql = 'update example_users set credit = credit + 10 where id = $1 returning credit'
      return (await transaction.query<{ credit: number }>(sql, [id])).rows[0]?.credit
    })
    return `welcome, with a credit of ${credit}`
  },
})

// The handler of a request needs only a thin client, so it could be a serverless function.
const client = connect({ engine })

async function signUp(email: string): Promise<string> {
  const transaction = await pool.connect()
  try {
    await transaction.query('begin')
    const sql = 'insert into example_users (email) values ($1) returning id'
    const id = (await transaction.query<{ id: number }>(sql, [email])).rows[0]?.id as number
    const run = await client.open(Users).onboard.with({ transaction }).start(id)
    if (email.endsWith('.invalid')) throw new Error('the address is blocked')
    await transaction.query('commit')
    return run.key
  } catch (error) {
    await transaction.query('rollback')
    throw error
  } finally {
    transaction.release()
  }
}

// A worker is a member, in this process or in any other.
await using worker = await join({ engine })
await worker.serve(Users)

for (const email of ['ana@example.com', 'bot@spam.invalid']) {
  const outcome = await signUp(email).then(
    (key) => client.runs.get<string>(key).result(),
    (error: Error) => `${error.message}, so there is no user and no run`,
  )
  console.log(`${email}: ${outcome}`)
}
await pool.end()
