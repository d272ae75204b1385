/** The previous release, packed and installed, begins programs in every state. Today's daemons continue them. */
import assert from 'node:assert/strict'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { it } from 'node:test'
import { earlierReleases } from '../../scripts/releases.ts'
import { isCommit } from '../../scripts/test-imports.ts'
import { join } from '../../src/cardumen.ts'
import { listDetached } from '../../src/compute/detached/inspect.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { install, packRelease } from '../previous-release/checkout.ts'
import { furtherVariant, onlyIf } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { previousCommit } from '../support/releases.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const needs = {
  ...(isCommit(previousCommit()) ? furtherVariant : onlyIf(false, 'in a whole clone')),
  timeout: 900_000,
}

for (const end of ['previous down', 'previous kill m1 --member --signal KILL'])
  it(`programs that the previous release has begun continue after "${end}" and an upgrade`, needs, async () => {
    const project = temporaryFolder().path
    writeFileSync(`${project}/package.json`, '{}')
    await install(project, await packRelease(earlierReleases()[0] ?? assert.fail()))
    await using sandbox = new Sandbox()
    const { folder } = sandbox
    const shell = async (line: string): Promise<void> => {
      const previous = `previous() { "${process.execPath}" "${project}/node_modules/.bin/cardumen" "$@"; }`
      const { code, stdout, stderr } = await sandbox.shell(`${previous}\nset -e\n${line}`)
      assert.equal(code, 0, stdout + stderr)
    }
    writeFileSync(`${folder}/wait`, '#!/bin/sh\nuntil [ -e go ]; do sleep 0.1; done\n', { mode: 0o755 })
    await shell(`
    cp wait rare
    previous up --members 1 --threads 1 --cores 8 --resource gpu=1 --resource tape=1
    previous exec -d --name running ./wait
    previous exec -d --name gang --gang 2 ./wait
    previous exec -d --name gpu1 --resource gpu=1 ./wait
    previous exec -d --name gpu2 --resource gpu=1 ./wait
    previous exec -d --name frozen ./wait
    previous freeze frozen
    previous exec -d --name after --after running true
    previous exec -d --name sweep -n 4 -- sh -c 'if [ {} -le 2 ]; then echo {} >> items; else exec ./wait; fi'
    previous exec -d --name sweep-after --after running -n 2 true
    previous exec -d --name sweep-queued --resource tape=1 -n 2 ./wait
    previous exec -d --name retrying --retries 1 -- sh -c 'if mkdir tried; then exit 1; else exec ./wait; fi'
    previous exec -d --name failed -- test -e go
    previous exec -d --name sweep-failed -n 2 -- sh -c 'if [ {} = 1 ]; then echo 3 >> items; else test -e go; fi'
    previous exec -d --name killed ./wait
    previous exec -d --name sweep-killed -n 2 ./wait
    previous kill killed
    previous kill sweep-killed
    previous exec -d --name hostless ./rare`)
    renameSync(`${folder}/rare`, `${folder}/removed`)
    const halfDone = { total: 4, done: 2, failed: 0 }
    const ended = {
      failed: { state: 'failed' },
      'sweep-failed': { state: 'failed', items: { total: 2, done: 1, failed: 1 } },
      killed: { state: 'cancelled' },
      'sweep-killed': { state: 'cancelled' },
    }
    const byName = async () => Object.fromEntries((await listDetached(system, true)).map((each) => [each.name, each]))

    const expectStatesOn = (member: string): Promise<void> =>
      eventually(async () => {
        const all = await byName()
        const { gpu1, gpu2, ...others } = all
        const running = { state: 'running', member }
        assert.partialDeepStrictEqual(others, {
          running,
          gang: running,
          frozen: { state: 'frozen' },
          after: { state: 'waiting', after: ['running'] },
          sweep: { state: 'running', items: halfDone },
          'sweep-after': { state: 'waiting', after: ['running'] },
          'sweep-queued': { state: 'running', items: { total: 2, done: 0, failed: 0 } },
          retrying: running,
          ...ended,
          hostless: { state: 'waiting', isRefused: false },
        })
        // Either may get the card after an interruption.
        const [first, second] = gpu1?.state === 'running' ? [gpu1, gpu2] : [gpu2, gpu1]
        assert.partialDeepStrictEqual(first, running)
        assert.ok(second?.state === 'waiting' && second.queueGroup !== undefined)
        for (const name of Object.keys(all)) assert.equal((await system.runs.get(name).describe()).problem, undefined)
      })

    await shell(`
    until [ $(cat items | wc -l) = 3 ] && [ -d tried ]; do sleep 0.1; done
    for name in failed sweep-failed; do previous wait $name || true; done
    ${end}
    cardumen up --members 1 --threads 1`)
    await using system = await join({ home: sandbox.home })
    await expectStatesOn('m1')

    await shell(`
    mv removed rare
    touch go
    cardumen freeze frozen --undo
    for name in ${Object.keys(ended).join(' ')}; do cardumen retry $name; done
    cardumen wait ${Object.keys(await byName()).join(' ')}`)
    assert.deepEqual(readFileSync(`${folder}/items`, 'utf8').trim().split('\n').toSorted(), ['1', '2', '3'])
  })
