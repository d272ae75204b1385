/** Two mounts of one system, used by this process and by real programs. `PROPERTY_SEED` draws other operations. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { appendFile, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { constants } from 'node:os'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { join, type System } from '../../src/cardumen.ts'
import { Mount } from '../../src/node/mount/mount.ts'
import { systemFolderOf } from '../../src/node/mount/mount-table.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { type TemporaryFolder, temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const command = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
const canMount = (): boolean =>
  spawnSync('sh', ['-c', ': <>/dev/fuse && unshare -m true && unshare -Um true']).status === 0
const text = (path: string): string => fs.readFileSync(path, 'utf8')

function outcomeOf(work: () => unknown): unknown {
  try {
    return work()
  } catch (error) {
    return (error as NodeJS.ErrnoException).code
  }
}

function contentsOf(path: string): unknown {
  const stats = fs.lstatSync(path)
  if (stats.isSymbolicLink()) return fs.readlinkSync(path)
  if (stats.isFile())
    return [stats.size, stats.mode & 0o100, createHash('md5').update(fs.readFileSync(path)).digest('hex')]
  return Object.fromEntries(fs.readdirSync(path).map((name) => [name, contentsOf(`${path}/${name}`)]))
}

/** An operation follows from `dice`, so it is the same in every folder. */
function operate(root: string, open: number[], dice: Buffer): unknown {
  let thrown = 0
  const pick = <Item>(items: readonly Item[]): Item => items[(dice[thrown++] as number) % items.length] as Item
  const path = (): string => `${root}/${pick(['', '', 'd/', 'e/', 'd/e/'])}${pick(['a', 'b', 'é', 'e\u0301'])}`
  const folder = (): string => `${root}/${pick(['d', 'e', 'd/e'])}`
  const size = (): number => pick([0, 1, 100, 4_096, 5_000, 65_536, 70_000, 1_100_000])
  const bytes = (): Buffer => Buffer.alloc(size(), dice.subarray(1))
  const file = (): number => open[pick([0, 1, 2]) % open.length] ?? -1
  return pick<() => unknown>([
    () => fs.writeFileSync(path(), bytes(), { flag: pick(['w', 'wx', 'a', 'r+']) }),
    () => open.push(fs.openSync(path(), pick(['r', 'r+', 'w+', 'wx+', 'a+']))),
    () => fs.writeSync(file(), bytes(), 0, undefined, size()),
    () => fs.ftruncateSync(file(), size()),
    () => fs.fsyncSync(file()),
    () => fs.fstatSync(file()).size,
    () => {
      const buffer = bytes()
      return [fs.readSync(file(), buffer, { position: size() }), createHash('md5').update(buffer).digest('hex')]
    },
    () => open.length > 2 && fs.closeSync(open.shift() as number),
    () => fs.renameSync(path(), path()),
    () => fs.renameSync(folder(), folder()),
    () => fs.unlinkSync(path()),
    () => fs.mkdirSync(folder()),
    () => fs.rmdirSync(folder()),
    () => fs.symlinkSync('a', path()),
    () => fs.chmodSync(path(), pick([0o644, 0o755])),
    () => contentsOf(pick([path, folder])()),
  ])()
}

describe('a mount', slow.skip === false ? onlyIf(canMount(), 'with FUSE and the right to mount') : slow, () => {
  let scratch: TemporaryFolder
  let home: string
  let system: System
  let a: string
  let b: string
  const mounts: Mount[] = []

  async function mount(name: string): Promise<Mount> {
    const made = await Mount.at(`${scratch.path}/${name}`, { home })
    mounts.push(made)
    return made
  }

  async function sh(script: string): Promise<string> {
    const env = { ...process.env, a, b, CARDUMEN_HOME: home, SHELL: '/bin/sh', node: process.execPath, main: command }
    return (await promisify(execFile)('sh', ['-ec', script], { cwd: scratch.path, env, timeout: 120_000 })).stdout
  }

  before(async () => {
    scratch = temporaryFolder()
    home = `${scratch.path}/home`
    // The first mount serves the directory, so this process may block.
    a = (await mount('a')).folder
    b = (await mount('b, with spaces')).folder
    system = await join({ home })
  })
  after(async () => {
    await system.close()
    for (const each of mounts.reverse()) await each.close()
    assert.ok(!text('/proc/self/mountinfo').includes(scratch.path))
    scratch[Symbol.dispose]()
  })

  it('behaves as a local folder does, and another mount continues where it stopped', () => {
    const local = `${scratch.path}/random`
    for (const root of [local, `${a}/random`]) fs.mkdirSync(root)
    for (const [round, root] of [a, b, a, b].map((each) => `${each}/random`).entries()) {
      const open: [number[], number[]] = [[], []]
      for (let step = 0; step < 400; step++) {
        const where = `seed ${process.env['PROPERTY_SEED'] ?? 1}, round ${round}, step ${step}`
        const dice = createHash('sha256').update(where).digest()
        const [actual, expected] = [
          outcomeOf(() => operate(root, open[0], dice)),
          outcomeOf(() => operate(local, open[1], dice)),
        ]
        assert.deepEqual({ where, outcome: actual }, { where, outcome: expected })
      }
      for (const file of open.flat()) fs.closeSync(file)
      for (const each of [a, b]) assert.deepEqual(contentsOf(`${each}/random`), contentsOf(local))
    }
  })

  it('shows at once what another mount or a program has changed, whatever the kernel has cached', async () => {
    const changes: ((path: string) => unknown)[] = [
      (path) => fs.writeFileSync(`${a}${path}/file`, 'newer'),
      (path) => system.files.put(`${path}/file`, 'new'),
      (path) => system.files.put(`${path}/absent`, 'new'),
      (path) => fs.unlinkSync(`${a}${path}/file`),
      (path) => fs.chmodSync(`${a}${path}/file`, 0o755),
      (path) => fs.utimesSync(`${a}${path}/file`, 5, 5),
      (path) => fs.renameSync(a + path, `${a}${path}-moved`),
    ]
    for (const [at, change] of changes.entries()) {
      const path = `/cached-${at}`
      const look = (root: string): unknown =>
        ['file', 'absent']
          .map((name) => `${root}${path}/${name}`)
          .map((file) => [outcomeOf(() => fs.statSync(file).mtimeMs), outcomeOf(() => contentsOf(file))])
      fs.mkdirSync(b + path)
      fs.writeFileSync(`${b}${path}/file`, 'old')
      const old = look(b)
      await change(path)
      assert.notDeepEqual(look(b), old, path)
      assert.deepEqual(look(b), look(a), path)
    }
  })

  it('keeps an open file at its version, and its inode number through writes and renames', async () => {
    fs.mkdirSync(`${b}/open`)
    fs.writeFileSync(`${b}/open/first`, '')
    const { ino } = fs.statSync(`${b}/open/first`)
    fs.writeFileSync(`${b}/open/first`, 'old')
    fs.renameSync(`${b}/open/first`, `${b}/open/file`)
    const file = fs.openSync(`${b}/open/file`, 'r')
    await system.files.put('/open/file', 'newer')
    assert.deepEqual(
      [text(`${b}/open/file`), fs.readFileSync(file, 'utf8'), fs.fstatSync(file).ino],
      ['newer', 'old', ino],
    )
    fs.closeSync(file)
  })

  it('gives O_EXCL to one of two mounts, loses no append, and reads whole versions while both replace a file', async () => {
    fs.mkdirSync(`${a}/race`)
    const racing = [a, b].map(async (mounted, writer) => {
      const root = `${mounted}/race`
      let wins = 0
      for (let at = 0; at < 30; at++) {
        await writeFile(`${root}/lock-${at}`, '', { flag: 'wx' }).then(
          () => wins++,
          (error: NodeJS.ErrnoException) => assert.equal(error.code, 'EEXIST'),
        )
        await appendFile(`${root}/log`, `${writer} ${at}\n`)
        await writeFile(`${root}/${writer}`, String(writer).repeat(1 + writer))
        await rename(`${root}/${writer}`, `${root}/latest`)
        assert.match(await readFile(`${root}/latest`, 'utf8'), /^(0|11)$/)
      }
      return wins
    })
    assert.equal(
      (await Promise.all(racing)).reduce((sum, wins) => sum + wins),
      30,
    )
    const lines = text(`${a}/race/log`).trim().split('\n')
    assert.deepEqual([lines.length, new Set(lines).size], [60, 60])
  })

  it('shows the old version while a shell redirects to the file', async () => {
    const script = `echo old > "$a/out"; { read -r line < "$b/out"; echo "$line, new"; } > "$a/out"; cat "$b/out"
      : > "$a/out"; cat "$b/out"; /bin/true > "$a/none"; cat "$b/none"`
    assert.equal(await sh(script), 'old, new\n')
  })

  it('keeps the mode that another mount has set during an append', async () => {
    assert.equal(await sh('echo > "$a/run"; { chmod +x "$b/run"; echo echo runs; } >> "$a/run"; "$b/run"'), 'runs\n')
  })

  it('is the default system of the commands in it', async () => {
    const script = 'unset CARDUMEN_HOME INIT_CWD; mkdir "$a/in"; cd "$a/in"; echo {} > package.json'
    assert.equal(await sh(`${script}; "$node" "$main" cat /in/package.json; ls -A`), '{}\npackage.json\n')
  })

  it('lets git clone, commit and check', async () => {
    const output = await sh(`git() { command git -c user.name=ana -c user.email=ana@example.com "$@"; }
      git init -q origin; cp /bin/sh origin; ln -s sh origin/link; git -C origin add .; git -C origin commit -qm one
      git clone -q "file://$PWD/origin" "$a/clone"; cd "$a/clone"; echo two > two; git add .; git commit -qm two; git gc -q
      cd "$b/clone"; git fsck --strict; git status -s; git log --format=%s; ./link -c 'echo runs'`)
    assert.equal(output, 'two\none\nruns\n')
  })

  it('stores what is written through a memory map', async () => {
    const program = `import mmap, sys\nwith open(sys.argv[1], "w+b") as f:\n f.truncate(6)\n with mmap.mmap(f.fileno(), 6) as m: m[:] = b"mapped"`
    assert.equal(await sh(`python3 -c '${program}' "$a/map"; cat "$b/map"`), 'mapped')
  })

  it('reports at close that a file could not be stored', async () => {
    const file = fs.openSync(`${b}/taken`, 'w')
    fs.writeSync(file, 'lost')
    await system.files.mkdir('/taken')
    assert.throws(() => fs.closeSync(file), { code: 'EISDIR' })
  })

  it('names each file whose changes are lost', async () => {
    const paths: string[] = []
    await using own = await Mount.at(`${scratch.path}/losing`, { home, onUnstored: ({ path }) => paths.push(path) })
    fs.mkdirSync(`${own.folder}/removed`)
    const orphan = fs.openSync(`${own.folder}/removed/file`, 'w')
    await system.files.remove('/removed')
    assert.throws(() => fs.closeSync(orphan), { errno: -constants.errno.ESTALE })
    const open = fs.openSync(`${own.folder}/unclosed`, 'w')
    await own.close()
    assert.throws(() => fs.closeSync(open), { code: 'ENOTCONN' })
    assert.deepEqual(paths, ['/removed/file', '/unclosed'])
  })

  it('continues with its open files after it was taken for dead', async () => {
    const { folder, pid } = await mount('paused')
    const isMember = (): boolean => system.members().some((member) => member.pid === pid)
    fs.writeFileSync(`${folder}/replaced`, 'old')
    await using file = await fs.promises.open(`${folder}/pending`, 'w')
    await file.write('kept')
    await until(isMember)
    process.kill(pid as number, 'SIGSTOP')
    try {
      await until(() => !isMember())
      await system.files.put('/replaced', 'new')
    } finally {
      process.kill(pid as number, 'SIGCONT')
    }
    await eventually(async () => assert.equal(await readFile(`${folder}/replaced`, 'utf8'), 'new'))
    await file.sync()
    assert.equal(text(`${a}/pending`), 'kept')
  })

  it('shows /system read-only, unless the root has that name', async () => {
    assert.match(text(`${b}/system/members/${system.name}`), new RegExp(String(process.pid)))
    assert.throws(() => fs.writeFileSync(`${b}/system/hosts/new`, ''), { code: 'EROFS' })
    await system.files.put('/system', 'mine')
    assert.equal(text(`${b}/system`), 'mine')
  })

  it('is found by its local path, and hides no files', async () => {
    const { stateFolder } = system
    assert.deepEqual(systemFolderOf(`${b}/x/y`), { path: '/x/y', stateFolder, mountPoint: b, mountedPath: '/' })
    assert.equal(systemFolderOf(`${a}a`), undefined)
    await assert.rejects(mount('a'), /mounted already/)
    await assert.rejects(mount('home'), /not empty/)
  })

  it('serves a shell without privileges, where put and get keep links and the executable bit', async () => {
    const line = 'id -u; grep CapEff /proc/self/status; cardumen put -r --links "$from" /tools; tools/link; exit 7'
    const output = await sh(`mkdir tools; echo 'echo runs' > tools/run; chmod +x tools/run; ln -s run tools/link
      from=$PWD/tools unshare -U --map-user=1000 --map-group=1000 "$node" "$main" shell -c '${line}' || echo $?
      "$node" "$main" get -r /tools back`)
    assert.match(output, /^1000\nCapEff:\s0+\nruns\n7\n$/)
    assert.deepEqual(contentsOf(`${scratch.path}/back`), contentsOf(`${scratch.path}/tools`))
  })

  it('fails its programs when it is killed, keeps what they have closed, and starts again', async () => {
    const { folder, pid } = await mount('killed')
    fs.writeFileSync(`${folder}/kept`, 'closed')
    const file = fs.openSync(`${folder}/kept`, 'w')
    fs.writeSync(file, 'open')
    process.kill(pid as number, 'SIGSTOP')
    const waiting = readdir(folder)
    process.kill(pid as number, 'SIGKILL')
    await assert.rejects(waiting, /ENOTCONN|ECONNABORTED/)
    assert.throws(() => fs.closeSync(file), { code: 'ENOTCONN' })
    await mount('killed')
    fs.appendFileSync(`${folder}/kept`, '!')
    assert.equal(text(`${a}/kept`), 'closed!')
  })

  it('gives errors while the system is unreachable, and then recovers', needsPostgres, async () => {
    await using postgres = await TestPostgres.start()
    await using away = await Mount.at(`${scratch.path}/away`, { home, engine: postgres.newSystem() })
    const { folder } = away
    fs.writeFileSync(`${folder}/kept`, 'stored')
    const file = await fs.promises.open(`${folder}/new`, 'w')
    await file.write('not stored')
    await postgres.stop('immediate')
    const failing = [readdir(folder), readFile(`${folder}/unknown`), file.close()]
    await Promise.all(failing.map((each) => assert.rejects(each, { code: 'EIO' })))
    await postgres.resume()
    await eventually(async () => assert.ok((await readdir(folder)).includes('kept')))
    assert.equal(text(`${folder}/kept`), 'stored')
  })
})
