/** The whole application over HTTP, with a real system in a temporary folder. */
import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals'
import type { INestApplication } from '@nestjs/common'
import { Test } from '@nestjs/testing'
import { join, System } from 'cardumen'
import { AppModule } from './app.module'
import { PhotoLibrary } from './photo-library'

jest.setTimeout(60_000)
let app: INestApplication
let home: string

beforeEach(async () => {
  home = await mkdtemp(`${tmpdir()}/photos-`)
  const module = await Test.createTestingModule({ imports: [AppModule] })
    .overrideProvider(System)
    .useFactory({ factory: () => join({ home }) })
    .compile()
  app = module.createNestApplication()
  await app.listen(0, '127.0.0.1')
})

afterEach(async () => {
  await app.close()
  await rm(home, { recursive: true })
})

async function admin(method: string, path: string, body?: object): Promise<unknown> {
  const request = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  return await (await fetch(`${await app.getUrl()}/admin/queues/${path}`, request)).json()
}

async function upload(count: number): Promise<void> {
  for (let sent = 0; sent < count; sent++)
    expect((await fetch(`${await app.getUrl()}/photos/${randomUUID()}`, { method: 'PUT' })).status).toBe(202)
}

async function untilShown(name: string, expected: Record<string, unknown>): Promise<void> {
  for (const deadlineMs = Date.now() + 30_000; ; await delay(20)) {
    try {
      return expect(await admin('GET', name)).toMatchObject(expected)
    } catch (error) {
      if (Date.now() > deadlineMs) throw error
    }
  }
}

it('pauses, counts and empties one queue while the others work', async () => {
  await admin('PATCH', 'faces', { isPaused: true })
  await upload(4)
  await untilShown('metadata', { done: 4 })
  await untilShown('thumbnails', { done: 4 })
  await untilShown('faces', { isPaused: true, ready: 4, done: 0 })

  expect(await admin('DELETE', 'faces/jobs')).toEqual({ cancelled: 4 })
  await admin('PATCH', 'faces', { isPaused: false })
  await upload(1)
  await untilShown('faces', { ready: 0, running: 0, done: 1 })
})

it('changes the limits of a worker and of its queue while jobs run', async () => {
  let finish = (_faces: number): void => {}
  const held = new Promise<number>((resolve) => (finish = resolve))
  const countFaces = jest.spyOn(app.get(PhotoLibrary), 'countFaces').mockReturnValue(held)
  await upload(6)
  await untilShown('thumbnails', { done: 6 })

  for (const [change, running] of [
    [{}, 1],
    [{ slots: 2 }, 2],
    [{ concurrency: 3 }, 2],
    [{ slots: 5 }, 3],
    [{ concurrency: 10 }, 5],
  ] as const) {
    await admin('PATCH', 'faces', change)
    await untilShown('faces', { running, ready: 6 - running })
    expect(countFaces.mock.calls.length).toBeLessThanOrEqual(running)
  }
  finish(0)
  await untilShown('faces', { done: 6 })
})

it('refuses an unknown queue and a bad limit', async () => {
  expect(await admin('GET', 'videos')).toMatchObject({ statusCode: 404 })
  expect(await admin('PATCH', 'faces', { slots: 0 })).toMatchObject({ statusCode: 400 })
})
