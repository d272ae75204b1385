/** What follows a sign-up: an outside service verifies the user and answers by a webhook, and then the tenant has one more user. */
import { defineService, defineWork, emit, isCardumenError, NonRetryableError, RetryAfterError, step } from 'cardumen'
import { z } from 'zod'

const { VERIFIER_URL = 'http://127.0.0.1:3001', PUBLIC_URL = `http://127.0.0.1:${process.env.PORT ?? 3000}` } =
  process.env

export const SignUp = z.object({ tenant: z.string().regex(/^[a-z0-9][a-z0-9-]{0,39}$/), email: z.email().max(254) })
const Verdict = z.object({ isVerified: z.boolean() })

export const Tenant = defineService(
  'tenant',
  { addUser: {}, users: { output: z.number(), reads: true } },
  { state: z.object({ users: z.number().default(0) }) },
)

export const onboarding = defineWork('onboarding', {
  async onboard({ tenant, email }: z.infer<typeof SignUp>): Promise<'active' | 'refused' | 'expired'> {
    const token = await step.createToken('webhook', { expiresInMs: 86_400_000 })
    await step('ask', (context) => askVerifier(email, token, context), { attempts: 10, timeoutMs: 5_000 })
    emit('asked')
    try {
      if (!(await step.waitForToken('verdict', token, Verdict)).isVerified) return 'refused'
    } catch (error) {
      if (isCardumenError(error, 'timed-out')) return 'expired'
      throw error
    }
    emit('verified')
    // With the step's key, the user counts once, however often the body runs.
    await step('activate', ({ system, key }) => system.open(Tenant, `/tenants/${tenant}`).addUser(undefined, { key }), {
      attempts: 10,
    })
    return 'active'
  },
})

async function askVerifier(
  email: string,
  token: string,
  { key, signal }: { key: string; signal: AbortSignal },
): Promise<void> {
  const response = await fetch(VERIFIER_URL, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: JSON.stringify({ email, callbackUrl: `${PUBLIC_URL}/hooks/${token}` }),
    signal,
  })
  await response.body?.cancel()
  if (response.ok) return
  const message = `The verifier answered ${response.status}.`
  if (response.status === 429)
    throw new RetryAfterError(message, 1_000 * Number(response.headers.get('retry-after') ?? Number.NaN))
  throw response.status < 500 ? new NonRetryableError(message) : new Error(message)
}
