/** Stands for the outside service. It calls the webhook after two seconds, and refuses addresses that begin with "spam". */
import { setTimeout as delay } from 'node:timers/promises'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'

const { VERIFIER_PORT = 3001 } = process.env

async function callBack(url: string, isVerified: boolean): Promise<void> {
  for (let attempt = 0; attempt < 30; attempt++) {
    await delay(2_000)
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ isVerified }),
    }
    const response = await fetch(url, request).catch(() => undefined)
    await response?.body?.cancel()
    if (response !== undefined && response.status < 500) return
  }
}

const app = new Hono().post('/', async (c) => {
  const { email, callbackUrl } = await c.req.json<{ email: string; callbackUrl: string }>()
  void callBack(callbackUrl, !email.startsWith('spam'))
  return c.body(null, 202)
})
serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(VERIFIER_PORT) }, ({ port }) =>
  console.log(`Listening on http://127.0.0.1:${port}`),
)
