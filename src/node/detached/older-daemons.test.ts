/** Which daemons are too old for an option. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { address, incarnation, memberId, memberOf } from '../../base/identifiers.ts'
import { levels } from '../../base/version.ts'
import { checkDaemonsKnow, type KnownMembers, releaseObstacleOf } from './older-daemons.ts'

const addressOf = (name: string) => address(memberId(name), incarnation(1))
const levelByName = new Map([
  ['program', levels['0.4.0']],
  ['new', levels['0.6.0']],
  ['old', levels['0.5.0']],
])
const known: KnownMembers = {
  members: () =>
    [...levelByName.keys()].map((name) => ({
      address: addressOf(name),
      tags: name === 'program' ? {} : { daemon: 1 },
    })),
  levelOf: (member) => levelByName.get(memberOf(member)),
}

it('only a live daemon of a release before the option is an obstacle', () => {
  assert.deepEqual(
    ['old', 'new', 'gone'].map((name) => releaseObstacleOf(known, { name: '--fast', since: '0.6.0' }, addressOf(name))),
    ['--fast needs 0.6.0, and old is older', undefined, undefined],
  )
})

it('an option is refused while any daemon is older, whatever the other members have', () => {
  checkDaemonsKnow(known, { name: '--fast', since: '0.5.0' })
  assert.throws(() => checkDaemonsKnow(known, { name: '--fast', since: '0.6.0' }), {
    code: 'release-mismatch',
    message: /--fast needs 0\.6\.0, and old is older\./,
  })
})
