/** The routes. There is no login: the id of a sign-up is a secret that the browser draws, and anybody may name any tenant. */
import { readFileSync } from 'node:fs'
import { isCardumenError, type System } from 'cardumen'
import { eventsResponse, tokenHandler } from 'cardumen/http'
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { HTTPException } from 'hono/http-exception'
import { z } from 'zod'
import { onboarding, SignUp, Tenant } from './onboarding.ts'

const page = readFileSync(new URL('./page.html', import.meta.url), 'utf8')
/** For each tenant, on all servers together. A sign-up counts when it begins, and again when it continues after a wait. */
const limits = { perGroup: 2, ratePerGroup: { calls: 20, perMs: 1_000 } }

/** @param stopping - aborts when the server begins to shut down. */
export function createApp(system: System, stopping: AbortSignal): Hono {
  const queue = system.queue('/queues/onboarding', limits)
  const { onboard } = system.open(onboarding)
  const completeToken = tokenHandler(system)
  const app = new Hono()

  app.use(bodyLimit({ maxSize: 4_096 }), async (c, next) => {
    await next()
    if (stopping.aborted) c.header('connection', 'close')
  })
  app.get('/', (c) => c.html(page))
  app.get('/health', (c) => (stopping.aborted ? c.text('stopping', 503) : c.text('ok')))

  // The same id twice is one sign-up, so a client may repeat a request that got no answer.
  app.put('/signups/:id', async (c) => {
    const id = z.uuid().parse(c.req.param('id'))
    const signUp = SignUp.parse(await c.req.json().catch(() => undefined))
    const { isNew } = await onboard.with({ key: `signup-${id}`, queue, group: signUp.tenant }).start(signUp)
    return c.json({ isNew }, 202)
  })
  app.get('/signups/:id/events', (c) => {
    const run = system.runs.get(`signup-${z.uuid().parse(c.req.param('id'))}`)
    return eventsResponse(run, c.req.raw, { withResult: true, signal: stopping })
  })
  app.post('/hooks/:token', (c) => completeToken(c.req.raw))
  app.get('/tenants/:tenant', async (c) => {
    const tenant = SignUp.shape.tenant.parse(c.req.param('tenant'))
    return c.json({ users: await system.open(Tenant, `/tenants/${tenant}`).users() })
  })

  app.onError((error, c) => {
    if (error instanceof HTTPException) return error.getResponse()
    if (error instanceof z.ZodError) return c.json({ error: z.prettifyError(error) }, 400)
    if (isCardumenError(error, 'run-exists')) return c.json({ error: 'Another sign-up has this id.' }, 409)
    console.error(error)
    return c.json({ error: 'The request has failed. It is safe to repeat it.' }, isCardumenError(error) ? 503 : 500)
  })
  return app
}
