/**
 * Upgrades two hosts with one stop, under a load of files and a sweep. One host stops in order, and the other gets
 * `kill -9` with unsaved bytes in its spool.
 */
import assert from 'node:assert/strict'
import { canBuildLab, Lab } from '../package/fixtures/week/lab.ts'
import { until } from '../support/until.ts'
import { Dependents } from './dependents.ts'
import { FileLoad } from './file-load.ts'
import { Host } from './host.ts'
import { SharedFolder } from './shared-folder.ts'
import { SweepLoad } from './sweep-load.ts'

/**
 * Resolves to a summary.
 * @param installed - a folder with a project for each release.
 */
export async function upgradeHosts(installed: string, engine: 'SQLite' | 'PostgreSQL'): Promise<string> {
  assert.ok(canBuildLab(), 'This check needs root, FUSE and namespaces.')
  const isOnSqlite = engine === 'SQLite'
  await using lab = new Lab()
  await lab.start(installed, isOnSqlite ? ['a'] : ['a', 'b'])
  const a = new Host('a', lab.login('ana', 'a'), isOnSqlite)
  const b = new Host('b', lab.login('ana', isOnSqlite ? 'a' : 'b'), isOnSqlite)
  const shared = new SharedFolder(installed)
  const files = new FileLoad(shared)
  const sweeps = new SweepLoad(shared)
  const dependents = new Dependents(shared)

  for (const host of [a, b]) {
    await host.start('previous')
    files.start(host)
  }
  await a.run(`mkdir ${a.mountPoint}/study`)
  await files.settle()
  await a.run(`cd ${a.mountPoint}; mkdir links; cd links; echo old >first; ln first second; ln first gone`)
  await dependents.submit(a)
  await sweeps.begin(a)

  for (const host of [a, b]) await files.stop(host, host === a)
  const unsaved = await writeWithoutClosing(a)
  for (const host of [a, b]) sweeps.excuse(host)
  await b.stop('TERM')
  await a.stop('KILL')
  for (const host of [a, b]) await host.start('current')

  for (const host of [a, b]) files.start(host)
  await untilStored(b, unsaved)
  await files.settle()
  await sweeps.finish([a, b])
  await assertKeepsLinks(a, b)
  await dependents.finish(b)
  for (const host of [a, b]) await files.stop(host)
  sweeps.audit()
  assert.equal(await a.run(`find ${a.mountPoint} -path '*/system' -prune -o -name '*.conflict-*' -print`), '')
  await a.run('cardumen collect')
  return `${files.turns} turns, ${sweeps.entries().filter(({ kind }) => kind === 'ended').length} items`
}

/** Resolves to the name of a file whose bytes, its name again, are only in the spool. */
async function writeWithoutClosing(host: Host): Promise<string> {
  const name = `unsaved-by-${host.release}`
  const program = `fs.writeSync(fs.openSync('${name}', 'a'), '${name}'); console.log('written'); setInterval(() => {}, 1e6)`
  await host.terminal.start(`cd ${host.mountPoint}; node -e "${program}"`).printed(/written/)
  return name
}

function untilStored(host: Host, name: string): Promise<void> {
  return until(async () => (await host.run(`cat ${host.mountPoint}/${name}`)) === name, `${name} is stored`)
}

async function assertKeepsLinks(reader: Host, writer: Host): Promise<void> {
  await writer.run(`cd ${writer.mountPoint}/links; echo new >second; rm gone`)
  const read = (): Promise<string> => reader.run(`cd ${reader.mountPoint}/links; grep '' * || true`)
  await until(async () => (await read()) === 'first:new\nsecond:new\n', 'both names of a file have its new bytes')
}
