/** What commands that destroy may reach from inside a mounted home. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { Command } from 'commander'
import { isCardumenError } from '../../src/base/cardumen-error.ts'
import type { System } from '../../src/cardumen.ts'
import { type Given, reachesOf } from '../../src/cli/shell/destroying.ts'
import { checkReach } from '../../src/cli/shell/destructive-reach.ts'
import type { SystemFolder } from '../../src/core/node/local/mount-table.ts'
import { locationAt } from '../../src/core/node/local/state-folder.ts'
import { rootDigestOf } from '../../src/compute/node/working-folders/find-in-mount.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'

type Verdict = 'runs' | 'refused'
type Row = readonly [command: string, given: Given, verdict: Verdict]

describe('a command that destroys', slow, () => {
  let sandbox: Sandbox
  let system: System
  before(async () => {
    sandbox = new Sandbox()
    system = await sandbox.member('m1')
    const removed = ['/home/ana/old/a', '/home/ben/thesis', '/old/a', '/runs/a']
    for (const path of [...removed, '/home/ana/notes', '/notes', '/data'])
      await system.files.put(path, path, { parents: true })
    for (const path of [...removed, '/home/ana/old']) await system.files.remove(path, { recursive: true })
  })
  after(() => sandbox[Symbol.asyncDispose]())

  async function assertVerdicts(shown: Pick<SystemFolder, 'path' | 'rootDigest'>, rows: readonly Row[]): Promise<void> {
    // A local folder stands for the mount.
    const mountPoint = `${sandbox.folder}/shown`
    mkdirSync(mountPoint, { recursive: true })
    writeFileSync(`${mountPoint}/notes`, '')
    await using queue = createServer().listen(`${mountPoint}/jobs`)
    await once(queue, 'listening')
    const mount = { ...shown, mountPoint, mountedPath: '/', stateFolder: system.stateFolder }
    for (const [command, given, expected] of rows) {
      const options = { ...locationAt(system.stateFolder), command: 'rm', program: new Command() }
      const verdict = await checkReach(reachesOf(command, given), mount, options).then(
        () => 'runs',
        (error: unknown) => (isCardumenError(error, 'option-invalid') ? 'refused' : error),
      )
      assert.equal(verdict, expected, `${command} ${JSON.stringify(given)}`)
    }
  }

  it('is refused in "mount --root" if its path has two meanings, or it purges outside', async () => {
    const rootDigest = rootDigestOf((await system.files.stat('/home/ana')).capability)
    await assertVerdicts({ path: '/', rootDigest }, [
      ['undelete', { purge: true, path: '/' }, 'refused'],
      ['undelete', { purge: true, path: '/old' }, 'refused'],
      ['undelete', { purge: true, path: 'notes' }, 'refused'],
      ['undelete', { purge: true, path: '/home/ana' }, 'runs'],
      ['collect', { setHistory: 0, folder: '/' }, 'refused'],
      ['collect', { setGrace: 1_000 }, 'refused'],
      ['collect', { setGrace: 1e10 }, 'runs'],
      ['rm', { path: ['/home/ana/notes', '/notes'] }, 'refused'],
      ['rm', { path: ['/*'] }, 'refused'],
      ['work queues', { empty: true, path: '/jobs' }, 'refused'],
      ['rm', { path: ['/no*'] }, 'refused'],
      ['rm', { path: ['/job-*'] }, 'runs'],
      ['work queues', { empty: true, path: '/notes' }, 'runs'],
      ['rm', { path: ['/data'] }, 'runs'],
      ['rm', { path: ['/home/ana/*'] }, 'runs'],
      ['mv', { from: '/notes', to: ['/home/ana'] }, 'refused'],
      ['put', { file: '/elsewhere/notes', path: ['/'] }, 'refused'],
      ['put', { file: 'new', path: ['/'] }, 'runs'],
      ['work runs', { cancel: true }, 'runs'],
    ])
  })

  it('is refused in a subfolder if it would take a relative path from the root', async () => {
    await assertVerdicts({ path: '/home/ana' }, [
      ['undelete', { purge: true, path: '/home/ana' }, 'runs'],
      ['undelete', { purge: true, path: 'runs' }, 'refused'],
      ['rm', { path: ['/notes'] }, 'runs'],
      ['work runs', { cancel: true }, 'runs'],
    ])
  })

  it("leaves a colleague's history in a real mount and a real shell", slowWithFuse, async () => {
    const script = `cd "$SCRATCH"; cardumen mount ana --root /home/ana &
        until [ -e ana/notes ]; do kill -0 $! || exit; sleep 0.1; done
        (cd ana; cardumen undelete --purge /; echo $?; cardumen undelete --purge "$UNSET"; echo $?); kill $!; wait
        cardumen shell --root /home/ana -c 'cardumen undelete --purge / >&2; echo $?; cd /; cardumen collect --set-grace 1s; echo $?'`
    const env = { SHELL: '/bin/sh', SCRIPT: script, SCRATCH: sandbox.folder, LINE: 'unshare -Urm sh -c "$SCRIPT"' }
    const { stdout, stderr } = await sandbox.shell('cardumen shell -c "$LINE"', { env })
    assert.equal(stdout, '2\n2\n0\n2\n', stderr)
    await system.files.undelete('/home/ben/thesis')
  })
})
