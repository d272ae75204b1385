/** The archives never change, and every release has some. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { it } from 'node:test'
import { earlierReleases } from '../../scripts/releases.ts'

/** As `sha256sum` prints them. Add lines for a new release, and never edit one. */
const checksums = `
035037baef88a1f1ac2ab682552fe941515531952678b2ac8d16b25ef6d5753b  0.1.0/state.tar.gz
c702072ad8aa88bc20e9938d9bfd27c4dfa0f6881fd2b42e9fb099f2332111cf  0.1.1/etcd.tar.gz
5ffde783cc29ae7480c418affa9c170b56be04347a20cd651aee3a1664186d39  0.1.1/sqlite.tar.gz
05a37f38d6c0d9edbc1a0a2f4976990a208ee73a8107fd34f5f7df98099b3731  0.2.0/postgres.sql.gz
2613ef7b328d3267f4a84f880f16d9906951b08f5a4974ad68ae1dfa88a21a5e  0.2.0/sqlite.tar.gz
5d6c82ccb998f3ad77f54233e6b97bef044e0244db81a977aca96694d22cfc49  0.2.1/postgres.sql.gz
06fb1bc72651699237d8983569581274dedf785ee7d877c33da95192c6270bd5  0.2.1/sqlite.tar.gz
06c5a32945947a4837b879b0872587c47c7eee3261bdcd7455beac2e1e014b28  0.3.0/postgres.sql.gz
e7f50195911ce0bc9c4d245ff866b0b469068391253089445e0c7f4a45fed4f3  0.3.0/sqlite.tar.gz
5946ff30992df7e415d8f770a23f13b7406ef4cd506b2f76873174f97379bbc5  0.4.0/backup.db.gz
7b040037c176b689043e6126d6994ddfebbdc5cdf51dd5cad0a27c1b42c48565  0.4.0/etcd.tar.gz
33326401856f3496f3e7bf5becfdaf2a423f173bc69f3bbb05859142e4b63144  0.4.0/postgres.sql.gz
57186117b88ef7c718f8b2f336e9e1ed4543281f4958d87171bfac083f15b0bd  0.4.0/sqlite.tar.gz
ce6855316013455d30148b9359c64866357bbaef326df8627d89350b16409282  0.5.0/backup.db.gz
0735914572ccf8688991b5cd92e9813157baecb61e93a102b42bd0337bc41d12  0.5.0/postgres.sql.gz
e3e46fa2113e2660511baf9079dc8ecbc8e5ac889983c07d5cec890ce914c21b  0.5.0/sqlite.tar.gz
f102a86d2fe0701d7a94a35c4097db893d49a3301de4138b8e34408abf6452f0  0.6.0/backup.db.gz
bfd68b5017809204f1f7437ca559bc377bcdb229234fa4657190c68a25c9d3c6  0.6.0/postgres.sql.gz
e9b0cc7f18d6a80181dba38c6b46d185d3fd36bed399b36970d7534a81d8d120  0.6.0/sqlite.tar.gz
e8d4588f854fa627c2c0b70676486e5233d6b658b778f984ea73dcd6d44da63c  0.7.0/backup.db.gz
614ccb93ccfec9d8e9661dd4760360c7d1cdaa19f2b1fb176a38c193a768ffb3  0.7.0/postgres.sql.gz
f7748ecc0a5cfe808c42fc811315ad093203be48e42c226ab08553e96755b0de  0.7.0/sqlite.tar.gz
0eb256fca7f7f79831971b0dcd727e3b6f8bc7417dcdac18376cdca21e3d6a2a  0.1.1/moved.ts.txt
`

it('each archive has the bytes that its release wrote', () => {
  const paths = globSync('*/*.{gz,txt}', { cwd: import.meta.dirname })
  const lines = paths.map(
    (path) => `${hash('sha256', readFileSync(join(import.meta.dirname, path)))}  ${path.replace(sep, '/')}`,
  )
  assert.deepEqual(new Set(lines), new Set(checksums.trim().split('\n')))
})

it('each release has archives, and a test that opens them', () => {
  for (const { version } of earlierReleases()) {
    assert.ok(checksums.includes(`  ${version}/`), `${version} has no archive: see README.md in this folder.`)
    assert.ok(existsSync(join(import.meta.dirname, version, 'state.test.ts')), `${version} has no test.`)
  }
})
