/** `put`, `get`, `cp`, `cat`, `stat` and `du`, and what `ls`, `tree`, `mv` and `rm` do with files. All share one system. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { defineService, type System } from '../../src/cardumen.ts'
import { download } from '../../src/cli/files/file-download.ts'
import { upload } from '../../src/cli/files/file-upload.ts'
import type { FileJob } from '../../src/cli/files/file-transfer.ts'
import type { Files } from '../../src/files/storage/interface.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { ended, Sandbox } from './fixtures/sandbox.ts'

const mebibyte = 1_024 * 1_024
const sandbox = new Sandbox()
let system: System
before(async () => {
  system = await sandbox.member('m1')
})
after(() => sandbox[Symbol.asyncDispose]())

const local = (path: string): string => join(sandbox.folder, path)

function write(folder: string, files: Readonly<Record<string, string | Uint8Array>>): void {
  for (const [path, contents] of Object.entries(files)) {
    fs.mkdirSync(dirname(local(`${folder}/${path}`)), { recursive: true })
    fs.writeFileSync(local(`${folder}/${path}`), contents)
  }
}

async function store(folder: string, files: Readonly<Record<string, string>>): Promise<void> {
  for (const [path, text] of Object.entries(files)) await system.files.put(`${folder}/${path}`, text, { parents: true })
}

function namesIn(folder: string): string[] {
  return fs.readdirSync(local(folder), { recursive: true, encoding: 'utf8' }).sort()
}

async function storedIn(folder: string): Promise<string[]> {
  return (await Array.fromAsync(system.files.walk(folder), ({ path }) => path)).sort()
}

async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await sandbox.run(args)
  assert.equal(code, 0, `${args.join(' ')}: ${stderr}`)
  return stdout
}

async function failed(...args: readonly string[]): Promise<string> {
  const { code, stderr } = await sandbox.run(args)
  assert.equal(code, 1, `${args.join(' ')}: ${stderr}`)
  return stderr
}

async function linesOf(...args: readonly string[]): Promise<Record<string, unknown>[]> {
  const lines = (await done(...args, '--json')).split('\n').slice(0, -1)
  return lines.map((line) => JSON.parse(line) as Record<string, unknown>)
}

async function resultsOf(...args: readonly string[]): Promise<unknown> {
  return Object.fromEntries((await linesOf(...args)).map(({ target, result }) => [target, result]))
}

/** For tests that must act at a known point of a transfer. */
function jobOf<File>(job: Pick<FileJob<File>, 'source' | 'target' | 'file' | 'onProgress'>): FileJob<File> {
  return { isSourceNamed: true, isTargetNamed: true, signal: new AbortController().signal, ...job }
}

describe('a tree with odd names', () => {
  const names = [
    ...['-r', ' spaces ', 'dot.', '.hidden', 'CON', 'back\\slash', '*', '[1]', '%{202F}', '%{2F}', 'x'.repeat(255)],
    ...['caf\u00e9', 'cafe\u0301', '9.41\u202fAM.png', 'a \u2013 b/\u0441', '\u2764\ufe0f'],
    ...['line\nbreak', 'red\u001b[31m/\u009b2J', '\u202egpj.exe'],
  ]
  before(async () => {
    write('odd', {
      ...Object.fromEntries(names.map((name) => [name, name])),
      empty: '',
      large: randomBytes(mebibyte + 1),
    })
    fs.mkdirSync(local('odd/empty folder'))
    fs.utimesSync(local('odd/CON'), 0, new Date(1_234_567_890_123))
    await done('put', '-r', 'odd', '/odd')
  })

  it('comes back with the same names, bytes and times, also through a copy', async () => {
    await done('cp', '-r', '/odd', '/odd-copy')
    await done('get', '-r', '/odd-copy', 'odd-back')
    assert.deepEqual(namesIn('odd-back'), namesIn('odd'))
    for (const name of [...names, 'empty', 'large']) {
      const [sent, back] = ['odd', 'odd-back'].map((folder) => {
        const path = local(`${folder}/${name}`)
        return [fs.readFileSync(path), fs.statSync(path, { bigint: true }).mtimeMs]
      })
      assert.deepEqual(back, sent, name)
    }
  })

  it('is shown with escapes, and by its real names in JSON', async () => {
    const commands = [
      ['ls', '/odd'],
      ['ls', '-l', '/odd/**'],
      ['ls', '/odd', '--json'],
      ['tree', '/odd'],
      ['stat', '/odd/**'],
    ]
    for (const args of commands) {
      const text = await done(...args)
      assert.doesNotMatch(text, /(?!\n)[\p{Cc}\p{Bidi_Control}]/u)
      if (args.includes('--json')) continue
      for (const name of ['line%{A}break', 'red%{1B}[31m', '9.41\u202fAM.png', '%{202E}gpj'])
        assert.ok(text.includes(name), text)
    }
    assert.match(await failed('cat', '/odd/red*'), /^error \[wrong-kind\]: \/odd\/red\\u001b\[31m is a folder/)
    assert.deepEqual(
      (await linesOf('ls', '/odd')).map(({ name }) => String(name)).toSorted(),
      fs.readdirSync(local('odd')).sort(),
    )
  })

  it('is found by its real names, which come before patterns', async () => {
    assert.equal(await done('cat', ...names.map((name) => `/odd/${name}`)), names.join(''))
    assert.match(await done('info', '/odd/a \u2013 b/\u0441'), /^file/)
    await done('mkdir', '-p', '/typed/x \u2013 y/cafe\u0301')
    await done('put', 'odd/empty', '/typed/x \u2013 y/cafe\u0301/')
    assert.deepEqual(await storedIn('/typed/x \u2013 y'), ['caf\u00e9', 'caf\u00e9/empty'])
  })
})

describe('a name with accents', () => {
  it('is found as a keyboard types it, in whatever form it is stored', async () => {
    await store('/accents', { 'an\u0303o/cancio\u0301n': 'mac', 'caf\u00e9 ole\u0301': 'mixed' })
    const typed = ['/accents/a\u00f1o/canci\u00f3n', '/accents/caf\u00e9 ol\u00e9', '/acc*/a\u00f1o/*\u00f3n']
    assert.equal(await done('cat', ...typed), 'macmixedmac')
    await done('mv', '/accents/an\u0303o/cancio\u0301n', '/accents/a\u00f1o/canci\u00f3n')
    assert.deepEqual(await storedIn('/accents/an\u0303o'), ['canci\u00f3n'])
  })
})

describe('a new name that could mislead', () => {
  it('is created with a warning that spells it out', async () => {
    const made = await sandbox.run(['mkdir', '-p', '/odd-names/m\u0430il/\u043e \u043d\u0430\u0441'])
    assert.deepEqual([made.code, made.stderr.split('\n').length], [0, 2])
    assert.match(made.stderr, /^warning: Created "\/odd-names\/m%\{430\}il", whose name /)
    const moved = await sandbox.run(['mv', '/odd-names/m%{430}il', '/odd-names/mail '])
    assert.match(moved.stderr, /^warning: Created "\/odd-names\/mail%\{20\}", whose name begins or ends with a space/)
  })
})

describe('a command that destroys', () => {
  it('takes a folder with contents only with -r, and a name without * only as itself', async () => {
    await store('/careful', { 'full/file': 'x', 'run1.csv': 'x', '2/file': 'x' })
    await system.files.mkdir('/careful/empty')
    const names = ['full/', 'empty', 'run[1].csv', 'run?.csv', 'run{1,2}.csv', '[2024]/*']
    const said = await failed('rm', ...names.map((name) => `/careful/${name}`))
    assert.match(said, /add --glob[^]*\/careful\/full is a folder.\nnext: Add -r/)
    assert.deepEqual(await storedIn('/careful'), ['2', '2/file', 'full', 'full/file', 'run1.csv'])
  })

  it('leaves what is write-protected, unless it is forced', slow, async () => {
    await store('/kept', { other: 'new', 'tree/a': 'a' })
    await system.files.put('/kept/tree/raw', 'old', { mode: 0o444 })
    await system.files.mkdir('/kept/closed', { mode: 0o555 })
    write('kept', { other: 'new', raw: 'old' })
    fs.chmodSync(local('kept/raw'), 0o444)
    const commands = [
      ['get', '/kept/other', 'kept/raw'],
      ['put', 'kept/other', '/kept/closed/'],
      ['put', 'kept/other', '/kept/tree/raw'],
      ['cp', '/kept/other', '/kept/tree/raw'],
      ['mv', '--replace', '/kept/other', '/kept/tree/raw'],
      ['rm', '-r', '/kept/tree', '/kept/closed'],
    ]
    for (const args of commands) assert.match(await failed(...args), /is write-protected.*\nnext: Add --force/)
    assert.deepEqual(await storedIn('/kept'), ['closed', 'other', 'tree', 'tree/a', 'tree/raw'])
    assert.deepEqual(
      [await system.files.text('/kept/tree/raw'), fs.readFileSync(local('kept/raw'), 'utf8')],
      ['old', 'old'],
    )
    for (const args of commands) await done(...args, '--force')
    assert.deepEqual([await storedIn('/kept'), fs.readFileSync(local('kept/raw'), 'utf8')], [[], 'new'])
  })
})

describe('a symbolic link', () => {
  it('gives the contents behind it, or an error, and stays a link inside a folder', async () => {
    await store('/linked', { 'runs/42.csv': '42' })
    const links = {
      latest: 'dir/../runs/./42.csv',
      dir: 'runs',
      gone: 'x',
      up: '../../x',
      loop: 'loop',
      abs: '/linked',
    }
    for (const [name, target] of Object.entries(links))
      await system.files.put(`/linked/${name}`, target, { isSymbolicLink: true })
    const paths = ['latest', 'dir/42.csv', 'gone', 'up', 'loop', 'abs'].map((name) => `/linked/${name}`)
    const { stdout, stderr } = await sandbox.run(['cat', ...paths])
    assert.deepEqual([stdout, stderr.match(/leads through a symbolic link/g)?.length], ['4242', 4])
    await done('cp', '/linked/latest', '/linked/dir')
    assert.equal(await system.files.text('/linked/runs/latest'), '42')
    for (const path of ['/linked', '/linked/latest']) await done('get', '-r', path, 'linked/')
    assert.equal(fs.readlinkSync(local('linked/linked/latest')), links.latest)
    assert.equal(fs.readFileSync(local('linked/latest'), 'utf8'), '42')
  })
})

describe('a private folder', () => {
  it('and its private files stay so in a copy, also where the target exists', async () => {
    await store('/private', { 'inner/secret': '', 'inner/open': '' })
    await system.files.mkdir('/private-copy')
    for (const path of ['/private', '/private/inner/secret']) await system.directory.chmod(path, ['all'])
    await done('cp', '-r', '/private', '/private-copy')
    for (const path of ['', '/inner', '/inner/secret', '/inner/open'])
      assert.deepEqual(
        await system.files.getMasks(`/private-copy${path}`),
        await system.files.getMasks(`/private${path}`),
      )
  })
})

describe('an object whose server is away', () => {
  it('is named by every command that would have looked into it', slow, async () => {
    await store('/away', { own: 'x' })
    const served = await system.serve(defineService('away', {}), {})
    await system.directory.enter('/away/export', served.capability)
    await served.close()
    for (const args of [
      ['du', '/away'],
      ['get', '-r', '/away', 'away'],
      ['cp', '-r', '/away', '/away-copy'],
      ['ls', '/away/**/*.txt'],
      ['cat', '/away/*/a'],
    ])
      assert.match(
        await failed(...args),
        /^error \[address-unknown\]: \/away\/export cannot be reached/,
        args.join(' '),
      )
    assert.deepEqual([namesIn('away'), await storedIn('/away-copy')], [['own'], ['own']])
    assert.match(await done('tree', '/away'), /export {2}\(unreachable: address-unknown\)/)
    assert.match((await sandbox.run(['verify', '/away'])).stderr, /\/away\/export cannot be reached/)
    await done('rm', '-r', '/away')
  })
})

describe('a name that looks like that of a service', () => {
  it('is marked in every list, and refused by enter', slow, async () => {
    const twin = '/twins-of/m\u0430il'
    await store(twin, { file: 'x' })
    await done('enter', '/twins-of/mail', 'run')
    assert.equal(await done('ls', '/twins-of'), 'm%{430}il/\nmail\n')
    for (const command of ['tree', 'du']) assert.match(await done(command, '/twins-of'), /m%\{430\}il/)
    assert.match(await done('stat', twin), /m%\{430\}il/)
    assert.equal(await done('cat', '/twins-of/m%{430}il/file'), 'x')
    for (const [start, words] of [
      ['/twins-of/m', '/twins-of/m%{430}il/\n/twins-of/mail'],
      ['/twins-of/m\u0430', `${twin}/`],
      ['/twins-of/m%{430}il/', '/twins-of/m%{430}il/file'],
    ] as const) {
      // Completion gives up after three seconds, which a busy machine can exceed.
      const complete = () => done('completion', '--words', '--', 'ls', start)
      await until(async () => (await complete()) === `words\n${words}\n`, `${start} is completed`)
    }
    assert.match((await sandbox.run(['enter', '/twins-of/ma\u0456l', 'run'])).stderr, /^error \[name-invalid\]/)
  })
})

it('the start of a command does not load the client of the directory', () => {
  const program = `
    const load = (url, context, next) => (console.log(url), next(url, context))
    process.getBuiltinModule('node:module').registerHooks({ load })
    await import('${new URL('../../src/cli/command-line.ts', import.meta.url).href}')`
  const loaded = execFileSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
    env: { ...process.env, STAGED_CODE: '' },
  })
  assert.match(loaded, /files\/file-commands\.ts/)
  assert.doesNotMatch(loaded, /src\/(?:core|coordination|work|files|compute)\/(?:[\w/]+\/)?client\.ts/)
})

describe('put', () => {
  it('ends at Ctrl-C while it waits for input, and leaves the old file', slow, async () => {
    await system.files.put('/interrupted', 'old')
    const child = sandbox.start(['put', '-', '/interrupted'])
    const end = ended(child)
    // More than a pipe holds, so the transfer has begun when the write ends.
    await new Promise((resolve) => child.stdin?.write(new Uint8Array(8 * mebibyte), resolve))
    child.kill('SIGINT')
    const { code, stderr } = await end
    assert.equal(code, 130, stderr)
    assert.match(stderr, /^0 files copied.* Stopped early/)
    assert.equal(await system.files.text('/interrupted'), 'old')
  })

  it('ends at Ctrl-C while a named pipe is silent', async () => {
    execFileSync('mkfifo', [local('silent')])
    const child = sandbox.start(['put', 'silent', '/silent'])
    const end = ended(child)
    await using pipe = await fs.promises.open(local('silent'), 'w')
    await pipe.writeFile(new Uint8Array(mebibyte))
    child.kill('SIGINT')
    await until(() => child.exitCode !== null, 'the put ends')
    assert.equal((await end).code, 130)
  })

  it('places a source by the form of its target, and the same when it is repeated', async () => {
    write('place', { a: 'a', 'in/b': 'b', 'in/a': 'other' })
    for (const result of ['copied', 'unchanged']) {
      assert.deepEqual(await resultsOf('put', '-r', 'place/in', '/place/as'), {
        '/place/as/a': result,
        '/place/as/b': result,
      })
      assert.deepEqual(await resultsOf('put', '-r', 'place/in/', '/place/'), {
        '/place/in/a': result,
        '/place/in/b': result,
      })
      assert.deepEqual(await resultsOf('put', 'place/a', '/place'), { '/place/a': result })
      assert.deepEqual(await resultsOf('put', 'place/a', '/place/new/name'), { '/place/new/name': result })
    }
    assert.match(
      await failed('put', 'place/a', 'place/in/a', '/place/two'),
      /place\/in\/a would replace \/place\/two\/a/,
    )
    assert.equal(await system.files.text('/place/two/a'), 'a')
    assert.match(await failed('put', 'place', '/place/x'), /place is a folder.\nnext: Add -r/)
  })

  it('notices other contents with the same size and time, and keeps the number of copies', async () => {
    for (const [text, ...options] of [['one', '--copies', '3'], ['two']] as const) {
      write('twins', { file: text })
      fs.utimesSync(local('twins/file'), 1, 1)
      await done('put', 'twins/file', '/twin', ...options)
    }
    assert.equal(await done('cat', '/twin'), 'two')
    assert.match(
      await done('stat', '/twin'),
      /^size +3 B\nmodified +1970-01-01T00:00:01Z\nsha256 +3fc4\w{60}\ncopies +3$/m,
    )
    await done('put', 'twins/file', '/twin', '--copies', '1')
    assert.equal((await linesOf('stat', '/twin'))[0]?.['copies'], 1)
  })

  it('names each thing that it leaves out, and stores the rest', async () => {
    write('mixed', { 'in/file': 'x', z: 'z' })
    fs.symlinkSync('..', local('mixed/in/up'))
    fs.symlinkSync('z', local('mixed/link'))
    fs.symlinkSync('self', local('mixed/self'))
    // Not even root can read its first byte.
    fs.symlinkSync('/proc/self/mem', local('mixed/unreadable'))
    fs.writeFileSync(Buffer.concat([Buffer.from(local('mixed/caf')), Buffer.of(0xe9)]), '')
    execFileSync('mkfifo', [local('mixed/pipe')])
    await using server = createServer()
    await new Promise<void>((resolve) => server.listen(local('mixed/socket'), resolve))
    const plain = await failed('put', '-r', 'mixed', 'nothing', '/')
    for (const text of [
      'mixed/caf\\xe9 has a name',
      'mixed/link is a symbolic link',
      'mixed/pipe is a pipe',
      'mixed/socket is a socket',
      'nothing does not exist',
      '8 errors',
    ])
      assert.ok(plain.includes(text), `${text}: ${plain}`)
    assert.deepEqual(await storedIn('/mixed'), ['in', 'in/file', 'z'])
    const followed = await failed('put', '-r', '--follow', 'mixed', '/')
    for (const text of [
      'mixed/in/up is a link to a folder that contains it',
      'mixed/self cannot be opened',
      'mixed/unreadable',
    ])
      assert.ok(followed.includes(text), `${text}: ${followed}`)
    assert.deepEqual(await storedIn('/mixed'), ['in', 'in/file', 'link', 'z'])
  })

  it('leaves out the state folders of Cardumen, also behind a link', async () => {
    write('own', { paper: 'x', '.cardumen/main/postgres.json': 'secret', 'shop/.cardumen/main/host.json': 'secret' })
    fs.symlinkSync(system.stateFolder, local('own/running'))
    fs.symlinkSync('.cardumen/main/postgres.json', local('own/url'))
    await done('put', '-r', '--follow', 'own', '/own')
    assert.deepEqual(await storedIn('/own'), ['paper', 'shop'])
    assert.match(await failed('put', '-r', 'own/.cardumen', '/own'), /is a state folder/)
  })

  it('does not store a file that changes while it is read', async () => {
    write('moving', { file: new Uint8Array(16 * mebibyte) })
    await system.files.put('/moving', 'old')
    const source = local('moving/file')
    const job = jobOf({
      source,
      target: '/moving',
      file: 'regular' as const,
      onProgress: () => fs.appendFileSync(source, '!'),
    })
    await assert.rejects(upload(system.files, job, {}), { code: 'file-changed' })
    assert.equal(await system.files.text('/moving'), 'old')
  })

  it('succeeds although the same put takes its upload over', async () => {
    const bytes = randomBytes(5 * mebibyte)
    write('twice', { file: bytes })
    const job = jobOf({ source: local('twice/file'), target: '/twice', file: 'regular' as const, onProgress: () => {} })
    let other: ReturnType<typeof upload> | undefined
    const overtaken: Files = {
      ...system.files,
      put: (path, source, options) => {
        const piecesFrom = source as (offset: number) => AsyncIterable<Uint8Array>
        async function* pausing(offset: number): AsyncGenerator<Uint8Array> {
          for await (const piece of piecesFrom(offset)) {
            yield piece
            await (other ??= upload(system.files, job, {}))
          }
        }
        return system.files.put(path, pausing, options)
      },
    }
    await upload(overtaken, job, {})
    assert.ok(Number((await other)?.continuedBytes) > 0)
    assert.ok(bytes.equals(await system.files.read('/twice')))
  })

  it('reads its input, and a pipe that is named', async () => {
    const { stdout, stderr } = await sandbox.shell(
      `seq 3 | cardumen put - /piped/a && cardumen put <(echo 4) /piped/b && cardumen put <(true) /piped/c
      mkfifo fifo; echo 5 > fifo & cardumen put fifo /piped/d && cardumen get /piped/{a,b,c,d} -`,
    )
    assert.equal(stdout, '1\n2\n3\n4\n5\n', stderr)
    assert.equal((await sandbox.run(['put', '-', '/piped'])).code, 2)
  })

  it('continues after kill -9, and shows nothing of the file until then', slow, async () => {
    const bytes = randomBytes(24 * mebibyte)
    write('killed', { large: bytes, small: 'small' })
    await done('put', 'killed/small', '/killed/')
    const hook = new URL('./fixtures/stalled-reads.ts', import.meta.url)
    const child = sandbox.start(['put', '-r', 'killed', '/killed'], { env: { NODE_OPTIONS: `--import=${hook.href}` } })
    const end = ended(child)
    await until(() => fs.existsSync(local('stalled')) || child.exitCode !== null, 'the put stalls')
    child.kill('SIGKILL')
    assert.equal((await end).signal, 'SIGKILL')
    assert.deepEqual(await storedIn('/killed'), ['small'])
    const lines = await linesOf('put', '-r', 'killed', '/killed')
    const [large, small] = ['large', 'small'].map((name) => lines.find(({ target }) => target === `/killed/${name}`))
    assert.equal(small?.['result'], 'unchanged')
    assert.ok(Number(large?.['continuedBytes']) > 0, JSON.stringify(large))
    assert.ok(bytes.equals(await system.files.read('/killed/large')))
  })
})

describe('get', () => {
  it('writes nothing through a link in its target, and keeps the permissions of a file', async () => {
    await store('/guard', { 'folder/file': 'new', link: 'new', secret: 'new' })
    write('.', { 'outside/file': 'old', 'guard/secret': 'old' })
    fs.chmodSync(local('guard/secret'), 0o640)
    fs.symlinkSync('../outside', local('guard/folder'))
    fs.symlinkSync('../outside/file', local('guard/link'))
    assert.match(await failed('get', '-r', '/guard'), /guard\/folder is a symbolic link[^]*2 files copied/)
    assert.equal(fs.readFileSync(local('outside/file'), 'utf8'), 'old')
    assert.ok(fs.lstatSync(local('guard/link')).isFile())
    assert.equal(fs.statSync(local('guard/secret')).mode & 0o777, 0o640)
    assert.deepEqual(await resultsOf('get', '/guard/secret', 'guard'), { 'guard/secret': 'unchanged' })
  })

  it('gives new files and folders the modes that put has stored', async () => {
    const modes = { 'inner/secret': 0o400, tool: 0o700, inner: 0o700 }
    write('modes', { 'inner/secret': 'a', tool: 'b' })
    for (const [path, mode] of Object.entries(modes)) fs.chmodSync(local(`modes/${path}`), mode)
    await resultsOf('put', '-r', 'modes', '/modes')
    await resultsOf('get', '-r', '/modes', 'modes-back')
    for (const [path, mode] of Object.entries(modes))
      assert.equal(fs.statSync(local(`modes-back/${path}`)).mode & 0o777, mode)
  })

  it('continues a partial file, and starts again if that is damaged', async () => {
    const bytes = randomBytes(5 * mebibyte)
    const file = await system.files.put('/partial', bytes)
    for (const isDamaged of [false, true]) {
      write('partial', { file: 'old' })
      const onProgress = (): never => assert.fail('interrupted')
      await assert.rejects(
        download(system.files, jobOf({ source: '/partial', target: local('partial/file'), file, onProgress })),
        /interrupted/,
      )
      const [partial = ''] = namesIn('partial')
      assert.equal(fs.readFileSync(local('partial/file'), 'utf8'), 'old')
      if (isDamaged) write('partial', { [partial]: 'damaged' })
      const keptBytes = fs.statSync(local(`partial/${partial}`)).size
      assert.ok(keptBytes > 0)
      const [line] = await linesOf('get', '/partial', 'partial/file')
      assert.equal(line?.['continuedBytes'], isDamaged ? 0 : keptBytes)
      assert.deepEqual(namesIn('partial'), ['file'])
      assert.ok(bytes.equals(fs.readFileSync(local('partial/file'))))
    }
  })

  it('reports a full disk, and ends when its reader leaves, as cat does', slow, async () => {
    await system.files.put('/flood', new Uint8Array(3 * mebibyte))
    // More files than are transferred at once, so that work remains after the first line.
    await Promise.all(Array.from({ length: 20 }, (_, at) => system.files.put(`/many/${at}`, 'x', { parents: true })))
    const { stdout, stderr } = await sandbox.shell(`
      cardumen cat /flood > /dev/full; echo $?
      cardumen cat /flood | head -c 1 > /dev/null; echo \${PIPESTATUS[0]}
      exec 3> >(true); wait $!; cardumen get -r /many many --json >&3; echo $?`)
    assert.deepEqual(
      [stdout, stderr],
      ['1\n0\n141\n', 'error [enospc]: The output cannot be written: the disk is full.\n'],
    )
    assert.match(
      await failed('get', '/flood', '/dev/full'),
      /^error \[enospc\]: .*\/dev\/full cannot be written: the disk is full/,
    )
    assert.ok(fs.statSync('/dev/full').isCharacterDevice())
  })
})

describe('files in the system', () => {
  it('are printed in ranges', async () => {
    await system.files.put('/digits', '0123456789')
    const ranges = {
      '--offset 2 --length 3': '234',
      '--offset -2': '89',
      '--offset -99 --length 1': '0',
      '--offset 99': '',
      '--length 0': '',
    }
    for (const [range, text] of Object.entries(ranges))
      assert.equal(await done('cat', '/digits', ...range.split(' ')), text)
    const { code, stdout } = await sandbox.run(['cat', '/nothing', '/digits'])
    assert.deepEqual([code, stdout], [1, '0123456789'])
  })

  it('that are missing get a hint about files', async () => {
    for (const command of ['cat', 'verify'])
      assert.match(await failed(command, '/nothing'), /next: .*cardumen undelete/)
  })

  it('are not served by dav from a folder that is missing, or from a file', async () => {
    await store('/served', { file: '1' })
    for (const flags of [[], ['--new-password']]) {
      assert.match(await failed('dav', '/nothing', ...flags), /The folder \/nothing does not exist\.\nnext: .*mkdir/)
      assert.match(await failed('dav', '/served/file', ...flags), /\/served\/file is not a folder/)
    }
  })

  it('have their copies shown, changed and verified by patterns', async () => {
    await store('/copied', { 'a.txt': '1', 'b.md': '22', 'in/c.txt': '333' })
    await system.directory.enter('/copied/service.txt', (await system.serve(defineService('idle', {}), {})).capability)
    assert.match(await done('copies', '/copied/**/*.txt', '3'), /^2 files, 4 B/)
    const lines = (await done('copies', '/copied/**')).match(/of \d+ +\S+/g)
    assert.deepEqual(lines?.sort(), ['of 2  /copied/b.md', 'of 3  /copied/a.txt', 'of 3  /copied/in/c.txt'])
    assert.match(await done('verify', '/copied/*.md'), /^1 file, 2 B/)
    assert.match(await failed('copies', '/copied/*.png'), /matches nothing/)
  })

  it('are listed, added up, moved and removed by patterns', async () => {
    await store('/glob', { 'a.txt': '1', 'b.md': '22', '.c.txt': '333', 'in/d.txt': '4444', 'in/deep/a.txt': '55555' })
    assert.equal(await done('ls', '/glob/**/*.txt'), '/glob/a.txt\n/glob/in/d.txt\n/glob/in/deep/a.txt\n')
    assert.equal(await done('ls', '/glob/*/'), '/glob/in/\n')
    assert.match(await done('ls', '-l', '/glob'), / b\.md +2 B, \d{4}-/)
    assert.equal(await done('tree', '/glob/in'), '/glob/in\n├── d.txt  4 B\n└── deep/\n    └── a.txt  5 B\n')
    assert.equal(await done('du', '/glob'), 'SIZE  FILES  PATH\n15 B      5  /glob\n 9 B      2  /glob/in\n')
    assert.match(await failed('rm', '/glob/*.pdf'), /\/glob\/\*\.pdf does not exist, and matches nothing/)
    assert.match(await failed('mv', '--glob', '/glob/?.{txt,md}', '/glob/in/deep'), /deep\/a\.txt exists already/)
    await done('mv', '--replace', '/glob/a.txt', '/glob/in/deep/')
    assert.equal(await done('cat', '/glob/in/deep/*'), '122')
    assert.match(await failed('rm', '/glob/in/*'), /\/glob\/in\/deep is a folder/)
    assert.deepEqual(await storedIn('/glob/in'), ['deep', 'deep/a.txt', 'deep/b.md'])
    await done('rm', '-r', '/glob/**')
    assert.deepEqual(await storedIn('/glob'), ['.c.txt'])
  })

  it('are visited once in folders that form a loop, or that are copied into themselves', async () => {
    await store('/loop', { 'in/file': 'x' })
    await done('enter', '/loop/in/up', '/loop')
    await done('enter', '/loop/service', 'run')
    const text = await failed('get', '-r', '/loop', 'loop')
    assert.match(text, /\/loop\/in\/up is the same folder as \/loop,[^]*\/loop\/service is not a file/)
    assert.deepEqual(namesIn('loop'), ['in', 'in/file'])
    assert.deepEqual(await linesOf('du', '/loop', '--depth', '0'), [{ path: '/loop', files: 1, sizeBytes: 1 }])
    assert.equal(await done('ls', '/loop/**/file'), '/loop/in/file\n')
    assert.match(await failed('cp', '-r', '/loop', '/loop/in/copy'), /\/loop\/in\/copy is a target of this command/)
    assert.deepEqual(await storedIn('/loop/in/copy'), ['in', 'in/file'])
    await done('rm', '-r', '/loop/in')
    assert.deepEqual(await storedIn('/loop'), ['service'])
  })
})
