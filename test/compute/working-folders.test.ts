/** Programs that work in a folder of the system, on a host that copies it and on one that mounts it. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import type { ExecOptions, RemoteProgram, System } from '../../src/cardumen.ts'
import { FolderCopy } from '../../src/compute/node/working-folders/folder-copy.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const shellPath = `/tmp/cardumen-files-${process.getuid?.()}`

for (const way of ['copy', 'mount'] as const)
  describe(`a working folder in a ${way}`, way === 'copy' ? slow : slowWithFuse, () => {
    let sandbox: Sandbox
    let system: System
    let folders = 0
    before(async () => {
      process.env['CARDUMEN_FUSE'] = way === 'copy' ? 'no' : ''
      sandbox = new Sandbox()
      system = await sandbox.member('m1')
    })
    after(() => sandbox[Symbol.asyncDispose]())

    async function folderWith(texts: Readonly<Record<string, string>>): Promise<string> {
      const folder = `/work/é ${++folders}`
      await system.files.mkdir(folder, { parents: true })
      for (const [name, text] of Object.entries(texts))
        await system.files.put(`${folder}/${name}`, text, { parents: true, isExecutable: text.startsWith('#!') })
      return folder
    }

    async function textsIn(folder: string): Promise<Record<string, string>> {
      const texts: Record<string, string> = {}
      for await (const { path, kind, capability } of system.files.walk(folder))
        texts[path.replace(/(?<=\.conflict)-[\da-f]{8}$/, '')] =
          kind === 'file' ? await system.files.text(capability) : kind
      return texts
    }

    function start(systemFolder: string, line: string, options?: ExecOptions): Promise<RemoteProgram> {
      return system.exec('sh', { args: ['-ec', line], systemFolder, ...options })
    }

    async function outputOf(starting: Promise<RemoteProgram> | RemoteProgram): Promise<string> {
      const program = await starting
      await program.endInput()
      const [stdout, stderr, { code }] = await Promise.all([program.stdout.text(), program.stderr.text(), program.exit])
      assert.equal(code, 0, stderr)
      return stdout
    }

    it('has every kind of change stored when the program has ended', async () => {
      const folder = await folderWith({ a: 'b\na\n', old: '1', 'gone/x': '', 'shrinks/x': '', grows: '', same: 's' })
      const same = await system.files.stat(`${folder}/same`)
      const line = `sort a > sorted; echo c >> a; mv old new; chmod +x new; rm -r gone shrinks grows; echo > shrinks
        mkdir grows empty; echo > grows/x; ln -s /nowhere link; touch -d @1000 sorted; stat -fc %T .`
      assert.equal((await outputOf(start(folder, line))).startsWith('fuse'), way === 'mount')
      assert.deepEqual(await textsIn(folder), {
        ...{ a: 'b\na\nc\n', sorted: 'a\nb\n', new: '1', shrinks: '\n', same: 's' },
        ...{ grows: 'folder', 'grows/x': '\n', empty: 'folder', link: '/nowhere' },
      })
      assert.equal((await system.files.stat(`${folder}/same`)).version, same.version)
      assert.equal(await outputOf(start(folder, 'test -x new; readlink link; stat -c %Y sorted')), '/nowhere\n1000\n')
    })

    it('shows the next program what others have changed since', async () => {
      const folder = await folderWith({ a: '1', b: '2' })
      assert.equal(await outputOf(start(folder, 'test ! -e c; cat *')), '12')
      await system.files.put(`${folder}/a`, '33')
      await system.files.move(`${folder}/b`, `${folder}/c`)
      assert.equal(await outputOf(start(folder, 'test ! -e b; test -e c; stat -c %s a; cat *')), '2\n332')
    })

    it('keeps the changes of programs that run side by side', async () => {
      const folder = await folderWith({ a: '', b: '' })
      const lineOf = (name: string): string => `cat; mkdir -p out; echo ${name} | tee ${name} out/${name}`
      const programs = await Promise.all(['a', 'b'].map((name) => start(folder, lineOf(name))))
      await Promise.all(programs.map(outputOf))
      assert.deepEqual(await textsIn(folder), { a: 'a\n', b: 'b\n', out: 'folder', 'out/a': 'a\n', 'out/b': 'b\n' })
    })

    it('starts stored executables and modules', async () => {
      const folder = await folderWith({
        tool: '#!/bin/sh\ncat word',
        'in/word': 'hello',
        'in/word.mts': `import { readFileSync } from 'node:fs'\nexport const word: string = readFileSync('word', 'utf8')`,
        'in/main.mts': `import { join } from 'cardumen'\nimport { word } from './word.mts'\nconsole.log(word, typeof join)`,
      })
      const systemFolder = `${folder}/in`
      assert.equal(await outputOf(system.exec('../tool', { systemFolder })), 'hello')
      assert.equal((await sandbox.run(['run', '--in', systemFolder, 'main.mts'])).stdout, 'hello function\n')
      assert.equal(await outputOf(start(systemFolder, '../tool', { copyFolder: folder })), 'hello')
    })

    it("searches the caller's PATH in its order, also in the system's files", async () => {
      const systemFolder = await folderWith({ 'bin/echo': '#!/bin/sh\necho stored' })
      const echo = (PATH: string): Promise<string> =>
        outputOf(system.exec('echo', { args: ['installed'], systemFolder, env: { PATH } }))
      assert.equal(await echo(`${shellPath}${systemFolder}/bin:/bin`), 'stored\n')
      assert.equal(await echo('none:bin:/bin'), 'stored\n')
      assert.equal(await echo(`${shellPath}/none:/bin:bin`), 'installed\n')
      await assert.rejects(echo('none'), /not found in PATH/)
    })

    it('says what keeps a program from starting', async () => {
      const systemFolder = await folderWith({ text: '' })
      for (const [file, options, message] of [
        ['./text', {}, /text is not executable/],
        ['./none', {}, /none does not exist/],
        ['true', { systemFolder: '/none' }, /cannot start in the system's folder \/none/],
        ['true', { systemFolder: `${systemFolder}/text` }, /not a folder/],
        ['true', { systemFolder: 'work' }, /begins with "\/"/],
        ['true', { workingFolder: '/' }, /not both/],
        ['true', { capabilities: {} }, /needs a root directory/],
      ] as const)
        await assert.rejects(system.exec(file, { systemFolder, ...options }), message)
      await assert.rejects(system.run('a.js', { systemFolder, kind: 'user' }), { code: 'option-invalid' })
    })

    it("shows only the program's own root", async () => {
      const { capability: root } = await system.files.stat(await folderWith({ mine: '' }))
      assert.equal(await outputOf(start('/..', 'ls -I system', { capabilities: { root } })), 'mine\n')
    })

    it('reports a file that was not stored, even if the program ignores that, and spares other folders', async () => {
      const folder = await folderWith({ 'out/log': '' })
      const program = await start(folder, 'exec 3>>out/log; echo >&2; read line || true; echo lost >&3')
      const other = await start(await folderWith({}), 'cat')
      await program.stderr[Symbol.asyncIterator]().next()
      await system.files.remove(`${folder}/out`, { recursive: true })
      await assert.rejects(outputOf(program), { code: 'changes-lost' })
      await outputOf(other)
    })

    if (way === 'mount') {
      it('reports a conflict outside the working folder to its writer, but not a log that was removed there', async () => {
        const folder = await folderWith({ 'run/input': '', result: 'old', log: '' })
        const writing = async (redirection: string): Promise<RemoteProgram> => {
          const program = await start(
            `${folder}/run`,
            `exec 3${redirection}; echo >&2; read line || true; echo mine >&3`,
          )
          await program.stderr[Symbol.asyncIterator]().next()
          return program
        }
        const [loser, logger] = await Promise.all([writing('<>../result'), writing('>>../log')])
        await system.files.put(`${folder}/result`, 'other')
        await system.files.remove(`${folder}/log`)
        await assert.rejects(outputOf(loser), { code: 'changes-lost', message: /result\.conflict-/ })
        await outputOf(logger)
      })

      it('reports a mount that has died, and makes a new one for the next program', async () => {
        const folder = await folderWith({ a: '' })
        const program = await start(folder, 'echo >&2; cat')
        await program.stderr[Symbol.asyncIterator]().next()
        const servers = system.members().filter(({ tags }) => tags['command'] === 'mount')
        for (const { pid } of servers) process.kill(pid, 'SIGKILL')
        await eventually(async () => assert.equal(await outputOf(start(folder, 'ls')), 'a\n'))
        await assert.rejects(outputOf(program), { code: 'changes-lost' })
      })

      it('has ended the mounts of idle and of running programs when their member has left', async () => {
        await using box = new Sandbox()
        const member = await box.member('m1')
        const { capability: root } = await member.directory.create('home')
        await outputOf(member.exec('true', { systemFolder: '/' }))
        await member.exec('cat', { systemFolder: '/', capabilities: { root } })
        const pids = member.members().flatMap(({ tags, pid }) => (tags['command'] === 'mount' ? [pid] : []))
        await member.close()
        assert.deepEqual(pids.map(isAlive), [false, false])
      })
      return
    }

    it("refuses an environment that needs the caller's paths, and warns of other files with paths", async () => {
      const venv = await folderWith({
        'bin/activate': `PATH=${shellPath}/bin`,
        'bin/sh': '#!/bin/sh',
        job: '. bin/activate',
      })
      for (const script of ['. bin/activate', './job'])
        await assert.rejects(start(venv, script), /activate refers to .* only a host with FUSE/)
      assert.match(await (await start(venv, 'true')).stderr.text(), /activate refers to/)
      const folder = await folderWith({ log: `${shellPath}/x` })
      await assert.rejects(start(folder, 'true', { env: { PATH: `${shellPath}${venv}/bin:/bin` } }), /PATH contains/)
      const program = await start(folder, 'pwd > where')
      assert.match(await program.stderr.text(), /log refers to .*\n.*where refers to .* a temporary copy/)
      assert.equal((await program.exit).code, 0)
    })

    it('keeps the nine mode bits', async () => {
      const folder = await folderWith({ old: 'x' })
      await system.files.put(`${folder}/given`, '', { mode: 0o666 })
      await outputOf(start(folder, 'echo >> given; chmod 750 old; umask 077; echo > new'))
      assert.equal(await outputOf(start(folder, 'stat -c %a given old new')), '666\n750\n600\n')
    })

    it('keeps both versions of a file that another program has changed meanwhile, and all other results', async () => {
      for (const [line, kept] of [
        ['printf + >> log', { 'log.conflict': 'old+' }],
        ['printf mine > log', { 'log.conflict': 'mine' }],
        ['printf mine > new', { 'new.conflict': 'mine' }],
        ['mkdir new; printf mine > new/x', { 'x.conflict': 'mine' }],
        ['printf mine > gone/y', { 'y.conflict': 'mine' }],
        ['rm log', {}],
      ] as const) {
        const folder = await folderWith({ log: 'old', 'gone/x': '' })
        const program = await start(folder, `cat; touch before; ${line}; touch after`)
        for (const name of ['log', 'new']) await system.files.put(`${folder}/${name}`, 'other')
        await system.files.remove(`${folder}/gone`, { recursive: true })
        const message = line === 'rm log' ? /log. It was not removed/ : /is kept as .*\.conflict-/
        await assert.rejects(outputOf(program), { code: 'changes-lost', message })
        assert.deepEqual(await textsIn(folder), { log: 'other', new: 'other', before: '', after: '', ...kept })
      }
    })

    it('merges appends, and lets several programs remove or touch one file', async () => {
      const folder = await folderWith({ log: '0', empty: '', old: '' })
      const lineOf = (n: number): string => `cat; printf ${n} >> log; rm old; touch stamp empty`
      const programs = await Promise.all([1, 2, 3, 4].map((n) => start(folder, lineOf(n))))
      await Promise.all(programs.map(outputOf))
      const { log = '', ...others } = await textsIn(folder)
      assert.deepEqual([log.split('').toSorted().join(''), others], ['01234', { empty: '', stamp: '' }])
    })

    it('keeps both versions of an empty file that two programs have filled', async () => {
      const folder = await folderWith({ result: '' })
      const [first, second] = await Promise.all([1, 2].map((n) => start(folder, `cat; printf ${n} > result`)))
      assert.ok(first !== undefined && second !== undefined)
      await outputOf(first)
      await assert.rejects(outputOf(second), { code: 'changes-lost' })
      assert.deepEqual(await textsIn(folder), { result: '1', 'result.conflict': '2' })
    })

    it('names a file that it cannot store, and stores the others', async () => {
      await system.files.put('/work/outside', 'kept', { parents: true })
      for (const [line, message] of [
        ['echo >> ../outside', /outside exists, but .* only \/work\/é/],
        [String.raw`touch "$(printf 'caf\351')"`, /caf. is not UTF-8/],
      ] as const) {
        const folder = await folderWith({})
        await assert.rejects(outputOf(start(folder, `touch log; ${line}`)), { code: 'changes-lost', message })
        assert.deepEqual([await textsIn(folder), await system.files.text('/work/outside')], [{ log: '' }, 'kept'])
      }
    })

    it('stores the files of a program that fails or is killed', async () => {
      const folder = await folderWith({})
      await (await start(folder, 'touch log; exit 1')).exit
      await (await start(folder, 'printf 1 > finished; kill -KILL $$')).exit
      assert.deepEqual(await textsIn(folder), { log: '', finished: '1' })
    })

    it("gives new files the time of the caller's clock", async () => {
      const folder = await folderWith({})
      using local = temporaryFolder()
      const copy = new FolderCopy(system.internals.member, system.files, local.path)
      const [beforeMs, offsetMs] = [Date.now(), 3_600_000]
      await copy.fill(folder)
      await sandbox.shell('touch new; touch -d @5 old', { workingFolder: local.path + folder })
      await copy.store(offsetMs)
      assert.ok((await system.files.stat(`${folder}/new`)).modifiedMs >= beforeMs + offsetMs)
      assert.equal((await system.files.stat(`${folder}/old`)).modifiedMs, 5_000)
    })
  })
