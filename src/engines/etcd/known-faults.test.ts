/** Which versions of etcd have a known fault. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { revokesLiveLeases } from './known-faults.ts'

it('knows the versions of etcd whose former leader revokes live leases', () => {
  const versions = ['3.4.4', '3.4.30', '3.4.31', '3.5.0-rc.1', '3.5.12', '3.5.13', '3.6.0', '4.0.0', '', 'unknown']
  assert.deepEqual(versions.filter(revokesLiveLeases), ['3.4.4', '3.4.30', '3.5.0-rc.1', '3.5.12'])
})
