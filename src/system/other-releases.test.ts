/** Members of other releases in a simulated world, made by changing rows. `test/core/members/releases.test.ts` has the real ones. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fromUtf8, toUtf8 } from '../base/text.ts'
import { convertedLevel, oldestLevel, ownLevel } from '../base/version.ts'
import type { Member } from '../kernel/member.ts'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import { checkReleases, findMismatches } from './other-releases.ts'

/** Writes the row of m2 with other fields, under this name. */
async function disguise({ engine }: Member, name: string, fields: object): Promise<void> {
  const entry = await engine.get('member/m2')
  assert.ok(entry?.lease !== undefined)
  const row = { ...JSON.parse(fromUtf8(entry.value) ?? ''), level: undefined, ...fields }
  await engine.put(`member/${name}`, toUtf8(JSON.stringify(row)), { lease: entry.lease })
}

const cases: readonly { what: string; fields?: object; message?: RegExp }[] = [
  { what: 'the row of a member that the conversion has shut out', fields: { level: convertedLevel - 1 } },
  { what: 'a row without a level' },
  { what: 'the oldest compatible release', fields: { level: oldestLevel } },
  { what: 'the next release', fields: { level: ownLevel + 1 } },
  { what: 'the release after the next', fields: { level: ownLevel + 2 }, message: /m2 \(pid.* 2 releases after/ },
]

for (const { what, fields = {}, message } of cases)
  it(`a member ${message === undefined ? 'joins' : 'is refused'} beside ${what}`, () =>
    playOnHosts(
      (world) =>
        world.on('m1', async ({ internals: { member } }) => {
          await disguise(member, 'm2', fields)
          await world.sleep(500)
          const checked = checkReleases(member, undefined)
          await (message === undefined ? checked : assert.rejects(checked, { code: 'release-mismatch', message }))
        }),
      { members: 2 },
    ))

it('the row of an incompatible member that does not answer is reported once, and refuses no join', () =>
  playOnHosts(
    (world) =>
      world.on('m1', async ({ internals: { member } }) => {
        const warnings: string[] = []
        member.notices.add((text) => warnings.push(text))
        await disguise(member, 'gone', { level: ownLevel + 2 })
        await world.sleep(500)
        await checkReleases(member, undefined)
        assert.equal(findMismatches(member)[0]?.entry.id, 'gone')
        assert.match(warnings.join('\n'), /^The member gone .* Upgrade this program.*$/)
      }),
    { members: 2 },
  ))
