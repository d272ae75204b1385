/** Two mounts of one system, used by this process and by real programs. `PROPERTY_SEED` draws other operations. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { appendFile, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { constants } from 'node:os'
import { dirname } from 'node:path'
import process from 'node:process'
import { DatabaseSync } from 'node:sqlite'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { conflictProblems, spoolProblems } from '../../src/admin/problems/mounts.ts'
import { join, type System } from '../../src/cardumen.ts'
import { Mount } from '../../src/files/node/mount/mount.ts'
import { systemFolderOf } from '../../src/core/node/local/mount-table.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { renameAsInMount } from '../../src/files/mount/fixtures/local-rename.ts'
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
  if (stats.isFile()) return [stats.size, stats.nlink, stats.mode & 0o777, hash('md5', fs.readFileSync(path))]
  return Object.fromEntries(fs.readdirSync(path).map((name) => [name, contentsOf(`${path}/${name}`)]))
}

/** An operation follows from `dice`, so it is the same in every folder. */
function operate(root: string, open: number[], dice: Buffer, renameFile: typeof renameAsInMount): unknown {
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
      return [fs.readSync(file(), buffer, { position: size() }), hash('md5', buffer)]
    },
    () => open.length > 2 && fs.closeSync(open.shift() as number),
    () => renameFile(path(), path()),
    () => {
      const source = path()
      fs.linkSync(source, `${dirname(source)}/${pick(['a', 'b', 'é'])}`)
    },
    () => fs.renameSync(folder(), folder()),
    () => fs.unlinkSync(path()),
    () => fs.mkdirSync(folder()),
    () => fs.rmdirSync(folder()),
    () => fs.symlinkSync('a', path()),
    () => fs.chmodSync(path(), pick([0o644, 0o755, 0o600, 0o751])),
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
        const dice = hash('sha256', where, 'buffer')
        const [actual, expected] = [
          outcomeOf(() => operate(root, open[0], dice, fs.renameSync)),
          outcomeOf(() => operate(local, open[1], dice, renameAsInMount)),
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

  it('finds the names that either mount adds to a folder that it has seen empty', async () => {
    const script = `mkdir "$a"/filling; cd "$a"/filling; test ! -e theirs
      echo 1 > "$b"/filling/theirs; echo 2 > "$b"/arriving; mv "$b"/arriving "$b"/filling; mkdir own; echo 3 > own/x; mv own/x .
      cat theirs arriving x; ls -d own`
    assert.equal(await sh(script), '1\n2\n3\nown\n')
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

  it('shows the mode that another mount has given a folder', async () => {
    const look = 'stat -c %a "$b/private"'
    assert.equal(await sh(`mkdir -m 700 "$a/private"; ${look}; chmod 750 "$a/private"; ${look}`), '700\n750\n')
  })

  it('stores and shows a sparse file without going through its hole', async () => {
    assert.equal(
      await sh('truncate -s 1T "$a/hole"; echo end >> "$a/hole"; tail -c 4 "$b/hole"; rm "$a/hole"'),
      'end\n',
    )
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

  it('keeps the version of a writer that has lost, and reports it until it is removed', async () => {
    const rivals: ((path: string) => unknown)[] = [
      (path) => fs.writeFileSync(a + path, 'winner'),
      (path) => fs.writeFileSync(a + path, 'W', { flag: 'r+' }),
      (path) => system.files.put(path, 'old text'),
      (path) => fs.unlinkSync(a + path),
      (path) => fs.rmSync(dirname(a + path), { recursive: true }),
    ]
    for (const [at, rival] of rivals.entries()) {
      const path = `/clash-${at}/file`
      await system.files.put(path, 'old text', { parents: true })
      const file = fs.openSync(b + path, 'r+')
      fs.writeSync(file, 'new')
      await rival(path)
      const won = outcomeOf(() => text(a + path))
      assert.throws(() => fs.closeSync(file), { errno: -constants.errno.ESTALE })
      const [found] = await conflictProblems(system)
      const conflict = b + (/\/.*\w/.exec(found?.why ?? '')?.[0] ?? '')
      assert.deepEqual([found?.subject, text(conflict), outcomeOf(() => text(b + path))], [path, 'new text', won])
      fs.unlinkSync(conflict)
      assert.deepEqual(await conflictProblems(system), [])
    }
  })

  it('names a new file at once, shows its appends to a reader, and follows its rotation', async () => {
    await using log = await fs.promises.open(`${a}/followed`, 'a')
    await using reader = await fs.promises.open(`${b}/followed`)
    await log.write('one')
    await log.sync()
    await eventually(async () => assert.equal(await reader.readFile('utf8'), 'one'))
    await log.write(' two')
    await rename(`${b}/followed`, `${b}/followed.1`)
    await writeFile(`${b}/followed`, '')
    await log.sync()
    await eventually(async () => assert.equal(await reader.readFile('utf8'), ' two'))
    assert.equal(text(`${a}/followed`), '')
  })

  it('lets a reader follow a file that another mount has renamed', async () => {
    await writeFile(`${a}/tailed`, '')
    await using reader = await fs.promises.open(`${b}/tailed`)
    await rename(`${a}/tailed`, `${a}/tailed.1`)
    await appendFile(`${a}/tailed.1`, 'late')
    await eventually(async () => assert.equal(await reader.readFile('utf8'), 'late'))
  })

  it('opens the new log after a rotation elsewhere, while the old one has changes', async () => {
    await using old = await fs.promises.open(`${a}/rotated`, 'a')
    await old.write('old')
    await rename(`${b}/rotated`, `${b}/rotated.1`)
    await appendFile(`${a}/rotated`, 'new')
    assert.deepEqual([text(`${b}/rotated.1`), text(`${b}/rotated`)], ['old', 'new'])
  })

  it('keeps what one mount writes while another empties the file, whichever stores first', () => {
    const cases = [
      { flag: 'a', position: null, expected: 'new' },
      { flag: 'r+', position: 0, expected: 'new' },
      { flag: 'r+', position: 3, expected: 'new', afterEmptying: '\0\0\0new' },
    ]
    for (const [at, { flag, position, expected, afterEmptying = expected }] of cases.entries())
      for (const isWriterFirst of [true, false]) {
        const path = `/emptied-${at}-${isWriterFirst}`
        fs.writeFileSync(a + path, 'old')
        const writer = fs.openSync(a + path, flag)
        const emptier = fs.openSync(b + path, 'w')
        fs.writeSync(writer, 'new', position)
        for (const file of isWriterFirst ? [writer, emptier] : [emptier, writer]) fs.closeSync(file)
        for (const root of [a, b]) assert.equal(text(root + path), isWriterFirst ? expected : afterEmptying, path)
      }
  })

  it('does not overwrite what was stored after it emptied a file, and still locks the original', async () => {
    fs.writeFileSync(`${a}/slow`, '')
    const file = fs.openSync(`${a}/slow`, 'w')
    fs.writeFileSync(`${b}/slow`, 'winner')
    fs.fsyncSync(file)
    fs.writeSync(file, 'loser')
    spawnSync('flock', ['0'], { stdio: [file] })
    const output = await sh('flock -n "$b/slow" true || echo refused; cat "$b"/slow*; rm "$b"/slow*')
    assert.throws(() => fs.closeSync(file), { errno: -constants.errno.ESTALE })
    assert.equal(output, 'refused\nwinnerloser')
  })

  it('excludes programs that empty their lock file and write into it, without a conflict', async () => {
    const holder = 'exec 9> lock; flock 9; echo $$ >&9; mkdir "$0"; sleep 0.02; rmdir "$0"'
    const script = `mkdir "$a/pid"; inside=$PWD/inside
      for root in "$a" "$a" "$b" "$b"; do
        (cd "$root/pid"; for n in 1 2 3 4 5 6 7 8; do sh -c '${holder}' "$inside" 2>&1; done) &
      done; wait; ls "$b/pid"`
    assert.equal(await sh(script), 'lock\n')
  })

  it('writes files that are larger than the disk of its spool', async () => {
    const spools = `${system.stateFolder}/spool-1-${process.getuid?.()}`
    const others = fs.readdirSync(spools)
    await using small = await Mount.at(`${scratch.path}/small`, { home })
    const spool = `${spools}/${fs.readdirSync(spools).find((name) => !others.includes(name))}`
    await sh(`mount -t tmpfs -o size=1m tmpfs "${spool}"; trap 'umount -l "${spool}"' EXIT
      head -c 3000000 /dev/urandom > large
      for n in 1 2; do dd if=large of="${small.folder}/large-$n" bs=64k & done; wait
      for n in 1 2; do cmp large "$b/large-$n"; done`)
  })

  it('does not bring back a removed file that was open in an earlier version', async () => {
    const file = fs.openSync(`${a}/removed`, 'w')
    await appendFile(`${b}/removed`, 'from b')
    assert.equal(text(`${a}/removed`), 'from b')
    fs.writeSync(file, 'from a')
    fs.unlinkSync(`${a}/removed`)
    fs.closeSync(file)
    assert.deepEqual(
      fs.readdirSync(b).filter((name) => name.startsWith('removed')),
      [],
    )
  })

  it('gives undelete what a shell has overwritten, and an empty file only if it was left so', async () => {
    const cases = [
      ['rm f; echo new > f', 'work\n'],
      ['(env true; echo new) > f', 'work\n'],
      ['sed -i s/work/new/ f', 'work\n'],
      ['mv f f~; echo new > f; chmod 600 f; rm f~', 'work\n'],
      ['ln f g; echo new > g', 'work\n'],
      [': > f; rm f', ''],
      ['rm f; : > f; rm f', ''],
    ] as const
    for (const [at, [script, expected]] of cases.entries()) {
      const folder = `/undelete-${at}`
      await sh(`mkdir "$a${folder}"; cd "$a${folder}"; echo work > f; ${script}`)
      // The kernel reports a file's last close in the background.
      await eventually(async () => {
        const versions = await Array.fromAsync(system.files.deleted(`${folder}/f`))
        assert.ok(
          versions.some(({ sizeBytes }) => sizeBytes === expected.length),
          script,
        )
      })
      await system.files.undelete(`${folder}/f`, { as: 'back' })
      assert.equal(text(`${b}${folder}/back`), expected, script)
    }
  })

  it('stores a file that stays open', async () => {
    await using log = await fs.promises.open(`${a}/unclosed`, 'a')
    await log.write('line')
    await eventually(async () => assert.equal(await system.files.text('/unclosed'), 'line'))
  })

  it('excludes other mounts with flock, under any name, and ends a wait at a signal', async () => {
    const script = `exec 9> "$a/lock"; flock -s 9; flock -sn "$b/lock" echo shared; flock -n "$b/lock" true || echo refused
      flock 9; mv "$b/lock" "$b/moved"; flock -sw 0.3 "$b/moved" true || echo gave up
      exec 9>&-; flock "$b/moved" echo free; echo 0 > "$a/count"
      for root in "$a" "$a" "$b" "$b"; do
        (cd "$root"; for n in 1 2 3 4 5; do flock moved sh -c 'read n < count; echo $((n + 1)) > count'; done) &
      done; wait; cat "$b/count"`
    assert.equal(await sh(script), 'shared\nrefused\ngave up\nfree\n20\n')
  })

  it('refreshes an open file at the grant of an fcntl lock, and stores it before the release', async () => {
    const program = `import fcntl, os, sys
file = os.open(sys.argv[1], os.O_RDWR)
for _ in range(15):
 fcntl.lockf(file, fcntl.LOCK_EX, 4)
 os.pwrite(file, b"%d" % (int(os.pread(file, 4, 0)) + 1), 0)
 fcntl.lockf(file, fcntl.LOCK_UN, 4)`
    const script = `printf 1000 > "$a/sum"; for root in "$a" "$a" "$b" "$b"; do python3 -c '${program}' "$root/sum" & done`
    assert.equal(await sh(`${script}; wait; cat "$b/sum"`), '1060')
  })

  it('refuses one of two readers that both wait to write, in one mount or in two', async () => {
    const program = `import errno, fcntl, multiprocessing, os, sys
both = multiprocessing.Barrier(2)
child = os.fork()
file = open(sys.argv[1 if child else 2], "a+")
fcntl.lockf(file, fcntl.LOCK_SH)
both.wait()
try: fcntl.lockf(file, fcntl.LOCK_EX); print("granted", flush=True)
except OSError as error: print(error.errno == errno.EDEADLK, flush=True)
file.close()
if child: os.wait()`
    for (const other of ['$a', '$b'])
      assert.equal(await sh(`python3 -c '${program}' "$a/up" "${other}/up"`), 'True\ngranted\n')
  })

  it('lets two mounts share a SQLite file, and keeps the second out in WAL mode', () => {
    using first = new DatabaseSync(`${a}/shop.db`)
    first.exec('create table orders (id)')
    using second = new DatabaseSync(`${b}/shop.db`)
    const insert = 'insert into orders values (1)'
    for (let round = 0; round < 5; round++) for (const each of [first, second]) each.exec(insert)
    first.exec(`pragma journal_mode = wal; ${insert}`)
    assert.throws(() => second.exec(insert), /locking protocol/)
    first.close()
    assert.equal(second.prepare('select * from orders').all().length, 11)
  })

  it('continues with its open files, but not its locks, after it was taken for dead', async () => {
    const { folder, pid } = await mount('paused')
    const isMember = (): boolean => system.members().some((member) => member.pid === pid)
    fs.writeFileSync(`${folder}/replaced`, 'old')
    await using file = await fs.promises.open(`${folder}/pending`, 'w')
    await file.write('kept')
    await using locked = await fs.promises.open(`${folder}/locked`, 'w')
    spawnSync('flock', ['0'], { stdio: [locked.fd] })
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
    await assert.rejects(locked.write('late'), { code: 'EIO' })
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

  it('fails its programs when it is killed, and stores what they wrote when it starts again', async () => {
    const { folder, pid } = await mount('killed')
    fs.writeFileSync(`${folder}/kept`, 'closed')
    const file = fs.openSync(`${folder}/kept`, 'w')
    fs.writeSync(file, 'open')
    process.kill(pid as number, 'SIGSTOP')
    const waiting = readdir(folder)
    process.kill(pid as number, 'SIGKILL')
    await assert.rejects(waiting, /ENOTCONN|ECONNABORTED/)
    assert.throws(() => fs.closeSync(file), { code: 'ENOTCONN' })
    await eventually(() => assert.match(spoolProblems(system.stateFolder)[0]?.why ?? '', /kept .* mount has ended/))
    await mount('killed')
    fs.appendFileSync(`${folder}/kept`, '!')
    assert.equal(text(`${a}/kept`), 'open!')
  })

  it('keeps the keys from being replaced until what a killed mount has left is stored', async () => {
    const own = { home: `${scratch.path}/rekeyed-home` }
    const rekey = (): Promise<string> => sh(`CARDUMEN_HOME="${own.home}" "$node" "$main" rekey --yes`)
    const folder = `${scratch.path}/rekeyed`
    await using killed = await Mount.at(folder, own)
    const file = fs.openSync(`${folder}/draft`, 'w')
    fs.writeSync(file, 'unstored')
    process.kill(killed.pid as number, 'SIGKILL')
    await eventually(() => assert.equal(spoolProblems(stateFolderOf(own)).length, 1))
    assert.throws(() => fs.closeSync(file), { code: 'ENOTCONN' })
    await assert.rejects(rekey(), { stdout: /unstored changes .*draft/, stderr: /not stored yet[^]*--force/ })
    await (await Mount.at(folder, own)).close()
    assert.match(await rekey(), /The keys are replaced/)
    assert.equal(await sh(`CARDUMEN_HOME="${own.home}" "$node" "$main" cat /draft`), 'unstored')
  })

  it('gives errors while the system is unreachable, and then recovers', needsPostgres, async () => {
    await using postgres = await TestPostgres.start()
    const engine = postgres.newSystem()
    const reports: unknown[] = []
    await using away = await Mount.at(`${scratch.path}/away`, {
      home,
      engine,
      onUnstored: ({ isSettled }) => reports.push(isSettled),
    })
    const { folder } = away
    fs.writeFileSync(`${folder}/kept`, 'stored')
    // The mount would know that a name is absent from a folder which it has read whole.
    await using other = await join({ home, engine, rejoin: true })
    await other.files.put('/unread/file', '', { parents: true })
    const file = await fs.promises.open(`${folder}/new`, 'w')
    await file.write('spooled')
    await postgres.stop('immediate')
    const failing = [readdir(`${folder}/unread`), readFile(`${folder}/unread/unknown`), file.close()]
    await Promise.all(failing.map((each) => assert.rejects(each, { code: 'EIO' })))
    await eventually(() => assert.equal(spoolProblems(stateFolderOf({ home, engine }))[0]?.subject, '/new'))
    await postgres.resume()
    await eventually(async () => assert.ok((await readdir(folder)).includes('kept')))
    assert.equal(text(`${folder}/kept`), 'stored')
    await eventually(async () => assert.equal(await other.files.text('/new'), 'spooled'))
    await eventually(() => assert.deepEqual(reports, [undefined, true]))
  })
})
