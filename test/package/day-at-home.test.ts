/**
 * A day at home: a person's everyday programs, with a mount of the packed package as `$HOME`.
 *
 * Each activity is a script in `fixtures/home/`, which begins on one host and resumes on another. A third machine runs both
 * halves on its local disk, and so defines the right result. Every process ends with its machine, also gpg's agents.
 */
import assert from 'node:assert/strict'
import { chmodSync, copyFileSync, cpSync, existsSync, globSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { makePackage } from '../../scripts/package.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'
import { isThorough, needing, onlyIf, type SkipOptions } from '../support/effort.ts'
import { installing } from '../support/installing.ts'
import { needsPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import type { AppProcess } from './fixtures/installed-app.ts'
import { canBuildLab, databaseUrl, Lab } from './fixtures/week/lab.ts'

interface Activity {
  /** The name of its script, and of its folder in the home. */
  readonly name: string
  readonly begin: string
  readonly resume: string
  /** Further paths of the home to compare. */
  readonly paths?: readonly string[]
  /** Files that contain times or inode numbers. Their contents are compared only between the two hosts. */
  readonly varying?: RegExp
}

const activities: readonly Activity[] = [
  {
    name: 'git',
    begin: 'git notices a change that keeps the size and the time, and signs a commit with gpg',
    resume: 'git signs with a new agent, merges, packs and clones',
    paths: ['.gitconfig', '.gnupg'],
    varying: /\/(\.git\/index|pubring\.kbx~?)$/,
  },
  { name: 'venv', begin: 'pip installs a program into a new venv', resume: 'the venv runs, and pip upgrades it' },
  { name: 'npm', begin: 'npm installs a program', resume: 'npm upgrades the program, and finds its cache intact' },
  {
    name: 'pnpm',
    begin: 'pnpm installs a program from its store',
    resume: 'pnpm upgrades the program',
    varying: /\/(\.modules\.yaml|\.pnpm-workspace-state.*)$/,
  },
  {
    name: 'conda',
    begin: 'micromamba creates a conda environment',
    resume: 'the conda environment runs, and micromamba upgrades it',
    varying: /\/conda-meta\/history$/,
  },
  {
    name: 'tar',
    begin: 'tar unpacks a hard link, and its incremental backup has exactly the changed files',
    resume: 'tar adds a backup, and restores all three',
    varying: /\.(tar|snar)$/,
  },
  { name: 'rsync', begin: 'rsync -a keeps modes, times, links and pipes', resume: 'rsync -a copies only the changes' },
  { name: 'vim', begin: 'vim saves by renaming and in place', resume: 'vim saves a file that has two names' },
  {
    name: 'multiprocessing',
    begin: "Python's multiprocessing.Manager serves its workers through a socket",
    resume: 'a new multiprocessing.Manager adds to the results',
  },
]

interface Entry {
  readonly path: string
  readonly mode: string
  readonly content: string
}

const hosts = ['first', 'second'] as const
type Host = (typeof hosts)[number]

const form = isThorough ? 'full' : 'short'
const filesPerPackage = isThorough ? 200 : 5
/** It ends a script that hangs before its test times out, so that the failure shows the script's output. */
const scriptSecondsMax = 600
const packageManagers = ['npm@10.9.4', 'pnpm@10.34.10']
const micromamba = (process.env['PATH'] ?? '')
  .split(delimiter)
  .map((folder) => join(folder, 'micromamba'))
  .find((path) => existsSync(path))
const filesOfDebianPackages = {
  fuse3: '/{usr/,}bin/fusermount3',
  git: '/usr/bin/git',
  gpg: '/usr/bin/gpg',
  'gpg-agent': '/usr/bin/gpg-agent',
  iproute2: '/{usr/,}bin/ip',
  'python3-venv': '/usr/share/python-wheels/pip-*.whl',
  rsync: '/usr/bin/rsync',
  'vim-tiny': '/usr/bin/vim.tiny',
}

function needs(): SkipOptions {
  if (needsPostgres.skip !== false) return needsPostgres
  if (!canBuildLab()) return onlyIf(false, 'for root, with FUSE and namespaces')
  const missing = Object.entries(filesOfDebianPackages)
    .filter(([, pattern]) => globSync(pattern).length === 0)
    .map(([name]) => name)
  if (missing.length > 0) return needing(`The home's programs are missing: apt-get install ${missing.join(' ')}`)
  return needing(
    micromamba === undefined ? 'micromamba is missing: conda install -c conda-forge micromamba' : undefined,
  )
}

/** Returns the folder that each machine has as `/opt`. */
async function install(): Promise<string> {
  const folder = temporaryFolder().path
  chmodSync(folder, 0o755)
  writeFileSync(`${folder}/package.json`, '{}')
  await runNpm(folder, ['install', '--ignore-scripts', '--prefer-offline', await makePackage(), ...packageManagers])
  copyFileSync(micromamba as string, `${folder}/node_modules/.bin/micromamba`)
  cpSync(`${root}/test/package/fixtures/home`, `${folder}/home`, { recursive: true })
  return folder
}

/** Each key of `sides` says where its entries were found. */
function assertSameFiles(sides: Readonly<Record<string, readonly Entry[]>>, varying?: RegExp): void {
  const lineOf = ({ path, mode, content }: Entry): string => `${path} ${mode} ${varying?.test(path) ? '' : content}`
  const listings = Object.entries(sides).map(([place, entries]) => ({ place, lines: new Set(entries.map(lineOf)) }))
  const common = listings.map(({ lines }) => lines).reduce((left, right) => left.intersection(right))
  const differences = listings.flatMap(({ place, lines }) =>
    Array.from(lines.difference(common), (line) => `${line} (${place})`),
  )
  assert.ok(differences.length === 0, `The files differ:\n${differences.sort().slice(0, 40).join('\n')}`)
}

describe('a day at home', needs(), () => {
  const lab = new Lab()
  const mounts = new Map<Host, AppProcess>()
  const run = (machine: Host | 'local', line: string): Promise<string> => lab.login('ana', machine).run(line)
  const inventory = async (machine: Host | 'local', paths: readonly string[]): Promise<Entry[]> =>
    JSON.parse(await run(machine, `python3 /opt/home/inventory.py ${paths.join(' ')}`)) as Entry[]

  async function mountHome(host: Host): Promise<void> {
    // Cardumen's own state cannot be in the home that it serves.
    const outside = 'mkdir -p /tmp/ana; export HOME=/tmp/ana; cd'
    await run(host, `${outside}; cardumen join ${databaseUrl} --name ${host} --members 1`)
    if (host === 'first') await run(host, `${outside}; cardumen mkdir -p /home/ana`)
    const mount = lab.login('ana', host).start(`${outside}; cardumen mount /home/ana --root /home/ana`)
    mounts.set(host, mount)
    await mount.printed(/Ctrl-C/)
    await run(host, 'findmnt --types fuse.cardumen --mountpoint "$HOME"')
  }

  async function compare({ name, paths = [], varying }: Activity, half: 'begin' | 'resume', host: Host): Promise<void> {
    const script = `timeout --verbose ${scriptSecondsMax} bash --norc /opt/home/run.sh ${name} ${half} ${form}`
    const expected = await run('local', script)
    const printed = await run(host, script).catch((error: Error) =>
      assert.fail(
        `This succeeds on a local disk: ${error.message}\nThe mount has printed:\n${mounts.get(host)?.output}`,
      ),
    )
    assert.equal(printed, expected)
    const compared = [name, ...paths]
    const [local, first, second] = await Promise.all([
      inventory('local', compared),
      inventory('first', compared),
      inventory('second', compared),
    ])
    assertSameFiles({ 'first host': first, 'second host': second })
    assertSameFiles({ 'local disk': local, mount: first }, varying)
  }

  before(async () => {
    await lab.start(await install(), ['local', ...hosts])
    await lab.login('root', 'local').run(`install -d -o ana /opt/disk
      mount --bind /opt/disk /home/ana
      install -d /opt/supplies
      cd /opt/supplies
      python3 /opt/home/supplies.py ${filesPerPackage}`)
    for (const host of hosts) await mountHome(host)
  }, installing)
  after(() => lab[Symbol.asyncDispose]())

  for (const activity of activities) it(activity.begin, installing, () => compare(activity, 'begin', 'first'))

  for (const activity of activities)
    it(`on the other host, ${activity.resume}`, installing, () => compare(activity, 'resume', 'second'))

  it('links between folders and devices fail openly, and leave nothing behind', async () => {
    const printed = await run('first', 'mkdir differences; cd differences; python3 /opt/home/differences.py')
    assert.deepEqual(JSON.parse(printed), {
      linkWithinFolder: 'done',
      linkBetweenFolders: 'EPERM',
      moveOfLinkedName: 'done',
      device: 'EPERM',
      names: ['here/file', 'there/moved'],
    })
  })

  it('both hosts end with the same home, including its caches, and without a conflict', async () => {
    const paths = ['$(ls -A --ignore=system)']
    const [first, second] = await Promise.all([inventory('first', paths), inventory('second', paths)])
    assertSameFiles({ 'first host': first, 'second host': second })
    const conflicts = first.filter(({ path }) => path.includes('.conflict-'))
    assert.deepEqual(conflicts, [])
    for (const mount of mounts.values()) assert.doesNotMatch(mount.output, /could not be stored/)
  })

  it('without root, a mount ends when its command is killed', async () => {
    const outside = 'export HOME=/tmp/ana; cd'
    const mount = lab.login('ana', 'first').start(`${outside}; echo $$ >pid; exec cardumen mount killed`)
    await mount.printed(/Ctrl-C/)
    await run('first', `${outside}; kill -KILL $(cat pid)`)
    await until(async () => !(await run('first', 'cat /proc/mounts')).includes('/tmp/ana/killed'), 'it is unmounted')
  })
})
