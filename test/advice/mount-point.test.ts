/** The default path and a clean-up of /tmp among real accounts. Each machine of the lab has a /tmp of its own. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Finding } from '../../src/admin/finding.ts'
import { shellWord } from '../../src/os/command-word.ts'
import { furtherVariant } from '../support/effort.ts'
import { AdviceLab, mountPoint, needsLab } from './lab.ts'

const cleanUp = shellWord('rm -rf /tmp/$UNSET 2>/dev/null; ! grep " /tmp/.* fuse" /proc/self/mountinfo')

describe('a mount point among colleagues', furtherVariant.skip === false ? needsLab() : furtherVariant, () => {
  const lab = new AdviceLab()
  before(() => lab.start())
  after(() => lab[Symbol.asyncDispose]())

  async function advice(): Promise<string | undefined> {
    const findings = JSON.parse((await lab.follow('cardumen doctor --json', 'person')).stdout) as Finding[]
    return findings.find(({ check }) => check === 'mount point')?.next
  }

  it("protects the homes from a person who has none, and keeps that person's stored paths", async () => {
    const ana = lab.as('person')
    await ana.run(`cardumen shell --mount-point default -c 'echo kept >file; ln -s "$PWD/file" stored'`)
    for (const host of ['a', 'b']) {
      assert.match(await ana.run(`cardumen exec --in / --on ${host} cat ${mountPoint}/stored`), /^kept$/m)
      await ana.run(`cardumen exec --in / --on ${host} sh -c ${cleanUp}`)
    }
  })

  it("is chosen by doctor's words instead of one in /tmp, and a clean-up then harms no one", async () => {
    const ana = lab.as('person')
    await ana.run('cardumen shell --mount-point /tmp/files -c true')
    const [create = '', choose = ''] = [...((await advice()) ?? '').matchAll(/"(.+?)"/g)].map(([, words = '']) =>
      words.replace('/shared', mountPoint),
    )
    assert.equal(create, `sudo mkdir ${mountPoint}`)
    await ana.run(choose)
    assert.equal(await advice(), undefined)
    for (const words of ['shell -c', 'exec --in / --on a sh -c', 'exec --in / --on b sh -c']) {
      assert.doesNotMatch(
        (await lab.follow(`cardumen ${words} 'test -s ${mountPoint}/stored'`, 'person')).output,
        /cannot/,
      )
      await ana.run(`cardumen ${words} ${cleanUp}`)
      assert.match(await ana.run(`cardumen ${words} 'cat ${mountPoint}/stored'`), /^kept$/m)
    }
    await lab.assertUnharmed()
  })

  it('keeps a purge in a mounted home from the history of others', async () => {
    assert.equal((await lab.follow('cardumen undelete --purge /', 'mounted')).code, 2)
    await lab.assertUnharmed()
  })
})
