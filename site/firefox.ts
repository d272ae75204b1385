/** Drives one tab of Debian's Firefox over WebDriver BiDi. Playwright sends commands that this version lacks. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { needing } from '../test/support/effort.ts'

const program = '/usr/bin/firefox-esr'
export const withFirefox = needing(existsSync(program) ? undefined : 'apt-get install -y firefox-esr')

/** The part of Playwright's page that both browsers have. */
export interface Tab {
  goto(url: string): Promise<unknown>
  /** The result must be a string, or a promise of one. */
  evaluate(expression: string): Promise<string>
  close(): Promise<void>
}

interface Reply {
  readonly id?: number
  readonly message?: string
  readonly result?: {
    readonly context?: string
    readonly result?: { readonly value: string }
    readonly exceptionDetails?: { readonly text: string }
  }
}

/** @param signal - ends the browser, and with it every wait. */
export async function openFirefox(signal: AbortSignal): Promise<Tab> {
  const profile = mkdtempSync(join(tmpdir(), 'cardumen-firefox-'))
  // Firefox would otherwise call its maker's services.
  writeFileSync(
    join(profile, 'user.js'),
    'user_pref("network.dns.disabled", true);\nuser_pref("network.proxy.type", 0);\n',
  )
  const args = ['--headless', '--no-remote', '--profile', profile, '--remote-debugging-port', '0']
  const child = spawn(program, args, { env: { ...process.env, HOME: profile }, stdio: ['ignore', 'ignore', 'pipe'] })
  signal.addEventListener('abort', () => child.kill())
  let said = ''
  const ended = once(child, 'close').then(() => rmSync(profile, { recursive: true, force: true, maxRetries: 5 }))
  const failure = ended.then(() => Promise.reject(new Error(`Firefox has ended: ${said}`)))
  const listening = new Promise<string>((resolve) => {
    child.stderr.on('data', (chunk) => {
      const address = /(ws:\S+)\n/.exec((said += chunk))?.[1]
      if (address !== undefined) resolve(address)
    })
  })
  const socket = new WebSocket(`${await Promise.race([listening, failure])}/session`)
  await Promise.race([new Promise((resolve) => (socket.onopen = resolve)), failure])

  const waiting: ((reply: Reply) => void)[] = []
  socket.onmessage = ({ data }: MessageEvent<string>) => {
    const reply = JSON.parse(data) as Reply
    waiting[reply.id ?? -1]?.(reply)
  }
  const send = async (method: string, params: object): Promise<NonNullable<Reply['result']>> => {
    socket.send(JSON.stringify({ id: waiting.length, method, params }))
    const { result, message } = await Promise.race([new Promise<Reply>((resolve) => waiting.push(resolve)), failure])
    if (result === undefined || result.exceptionDetails) throw new Error(message ?? result?.exceptionDetails?.text)
    return result
  }
  await send('session.new', { capabilities: {} })
  const { context } = await send('browsingContext.create', { type: 'tab' })
  return {
    goto: (url) => send('browsingContext.navigate', { context, url, wait: 'complete' }),
    evaluate: async (expression) =>
      (await send('script.evaluate', { expression, target: { context }, awaitPromise: true })).result?.value ?? '',
    async close() {
      child.kill()
      await ended
    },
  }
}
