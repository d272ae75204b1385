/** The text files of `/system`, without a mount. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { systemFiles } from '../../src/admin/system-files.ts'
import { defineWork } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'

it('every listed name is a file name that can be read, and shows no secret', slow, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  const { send } = system.open(defineWork('mail', { send: (_: object) => undefined }))
  const keys = ['order-1', '..', 'a/b', '100%', 'año\n1']
  for (const key of keys) await send.with({ key, queue: '/queues/mail' }).start({ to: 'a\nb: c', password: 'hunter2' })
  const program = await system.exec(process.execPath, { args: ['-e', 'setInterval(() => {}, 1000)'] })
  const texts: Record<string, string[]> = {}
  for (const [title, folder] of Object.entries(systemFiles(system))) {
    const names = await folder.list()
    for (const name of names) assert.match(name, /^[^./][^/\n]*$/)
    texts[title] = await Promise.all(names.map(async (name) => (await folder.read(name)) ?? assert.fail(name)))
    for (const name of ['nothing', '%', '.git']) assert.equal(await folder.read(name), undefined)
  }
  await program.kill()
  assert.match(String(texts['hosts']), /^members: \["m1"\]$/m)
  assert.match(String(texts['members']), /^state: live$/m)
  assert.match(String(texts['programs']), /^member: m1$/m)
  assert.match(String(texts['queues']), /^ready: 5$/m)
  assert.equal(texts['runs']?.length, keys.length)
  assert.match(String(texts['runs']), /^input: \[\{"to":"a\\nb: c","password":"\[hidden\]"\}\]$/m)
})
