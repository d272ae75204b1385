/** Which engine, state folder and host some options select. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'node:test'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { hostIdentityOf } from '../hosts/host-identity.ts'
import { engineAddressOf, isHostFolder, stateFolderOf, workingProjectOf } from './state-folder.ts'

const home = '/state'
const folderOf = (engine: string): string => stateFolderOf({ home, engine })

test('the option engine has priority over the variable, and an empty one selects the state folder', (context) => {
  process.env['CARDUMEN_ENGINE'] = 'postgres://db/shop'
  context.after(() => Reflect.deleteProperty(process.env, 'CARDUMEN_ENGINE'))
  const addresses = [undefined, 'postgresql://db/other', ''].map((engine) => engineAddressOf({ engine }))
  assert.deepEqual(addresses, ['postgres://db/shop', 'postgresql://db/other', undefined])
})

test('an address of an unknown kind is refused without being repeated', () => {
  assert.throws(
    () => engineAddressOf({ engine: '"postgres://app:hunter2@db/shop"' }),
    (error: Error) => error.message.includes('is not valid') && !error.message.includes('hunter2'),
  )
})

test('each system in PostgreSQL has a folder of its own, whatever its password', () => {
  const shop = folderOf('postgres://app:one@db/shop')
  assert.ok(isHostFolder(shop) && !isHostFolder(folderOf('')))
  assert.equal(folderOf('postgres://app:t/w@o@db/shop'), shop)
  for (const other of ['app:one@db/shop?schema=test', 'app:one@db/blog', 'app.tenant:one@db/shop'])
    assert.notEqual(folderOf(`postgres://${other}`), shop)
})

test('the folder of a URL with several hosts depends on the hosts, but not on their order or the password', () => {
  const shop = folderOf('postgres://app@a:1,b:2/shop')
  assert.equal(folderOf('postgres://app:x,y@b:2,a:1/shop'), shop)
  assert.notEqual(folderOf('postgres://app@a:2,b:1/shop'), shop)
  const released = hash('sha256', 'postgres://app@db:1/shop?options=b,a').slice(0, 12)
  assert.equal(basename(folderOf('postgres://app:z,a@db:1/shop?options=b,a')), `postgres-${released}`)
})

test('the processes of one machine are one host only if they share the state folder', () => {
  assert.deepEqual(hostIdentityOf('/a'), hostIdentityOf('/a'))
  assert.notEqual(hostIdentityOf('/a').name, hostIdentityOf('/b').name)
})

const npm = { 'package.json': '{ "workspaces": ["apps/*"] }' }
for (const [situation, files, expected] of [
  ['of npm', npm, '.'],
  ['of Yarn', { 'package.json': '{ "workspaces": { "packages": ["./apps/web/"] } }' }, '.'],
  ['of pnpm', { 'pnpm-workspace.yaml': 'packages:\n  - apps/**\n' }, '.'],
  ['that does not list it', { 'package.json': '{ "workspaces": ["packages/*"] }' }, 'apps/web'],
  ['that excludes it', { 'pnpm-workspace.yaml': "packages: [apps/*, '!**/web/**']" }, 'apps/web'],
  ['with a broken manifest', { 'package.json': 'null' }, 'apps/web'],
  ['where it has state', { ...npm, '.cardumen/main/state.db': '', 'apps/web/.cardumen/main/state.db': '' }, 'apps/web'],
  ['where it has used PostgreSQL', { ...npm, 'apps/web/.cardumen/postgres-0123456789ab/log': '' }, '.'],
] as const)
  test(`a package in a workspace ${situation} has its state in "${expected}"`, (context) => {
    const [before, root] = [process.cwd(), realpathSync(temporaryFolder().path)]
    for (const [path, text] of Object.entries({ ...files, 'apps/web/package.json': '{}' })) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), text)
    }
    process.chdir(join(root, 'apps/web'))
    context.after(() => process.chdir(before))
    const chosen = stateFolderOf({ home: '', engine: '', system: 'main' })
    assert.equal(chosen, join(root, expected, '.cardumen/main'))
    assert.equal(workingProjectOf(chosen), join(root, expected))
  })
