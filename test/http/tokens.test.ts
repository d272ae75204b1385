/** `tokenHandler` with requests of the Fetch API and of Node, for a run of a real system. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it } from 'node:test'
import { defineWork, join, step } from 'cardumen'
import { tokenHandler } from 'cardumen/http'
import { z } from 'zod'
import { temporaryFolder } from '../support/temporary-folder.ts'

it('a token is completed by one POST with a valid body, and by nothing else', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  let onToken = (_: string): void => {}
  const work = defineWork('hooks', {
    async wait() {
      const token = await step.createToken('link')
      await step('mail', () => onToken(token))
      return await step.waitForToken('answer', token, z.unknown())
    },
  })
  await system.serve(work)
  const handler = tokenHandler(system, { bodyBytesMax: 100 })
  await using server = createServer((request, response) => void handler(request, response)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hooks/`
  const bodies = [
    ['application/json; charset=utf-8', '{"ok":true}', { ok: true }],
    ['application/x-www-form-urlencoded', 'ok=yes', { ok: 'yes' }],
    ['application/json', '9007199254740993', 9_007_199_254_740_993n],
    ['text/plain', 'fine', 'fine'],
    ['application/json', '', undefined],
  ] as const
  for (const send of [fetch, handler as (request: Request) => Promise<Response>])
    for (const [type, body, value] of bodies) {
      const token = new Promise<string>((resolve) => (onToken = resolve))
      const run = await system.open(work).wait.start()
      const url = `${base}${await token}?from=mail`
      const statusOf = async (init: RequestInit, to = url): Promise<number> => {
        const response = await send(new Request(to, init))
        assert.ok(!(await response.text()).includes(await token))
        return response.status
      }
      const post = (text: string, as: string = type): RequestInit => ({
        method: 'POST',
        body: text,
        headers: { 'content-type': as },
      })
      const statuses = [
        await statusOf({}),
        await statusOf(post('x'.repeat(101))),
        await statusOf(post('{', 'application/json')),
        await statusOf(post(body), `${base}other`),
        await statusOf(post(body)),
        await statusOf(post(body)),
      ]
      assert.deepEqual([statuses, await run.result()], [[405, 413, 400, 404, 200, 409], value])
    }
})
