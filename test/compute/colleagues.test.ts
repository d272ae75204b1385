/** Several people on one pool: whose a program is, its home, and what it inherits from its submitter. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import process from 'node:process'
import { DatabaseSync } from 'node:sqlite'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { join, type System } from '../../src/cardumen.ts'
import { checkHomes, reviewsOf } from '../../src/cli/shell/host-reviews.ts'
import { storeHostSetting } from '../../src/core/node/local/host-settings.ts'
import { type FileStat, permissionsOf } from '../../src/files/storage/interface.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { until } from '../support/until.ts'

const cardumen = `${process.execPath} ${fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))}`

describe('colleagues on one host', () => {
  let sandbox: Sandbox
  let system: System
  before(async () => {
    sandbox = new Sandbox()
    system = await sandbox.member('m1')
  })
  after(() => sandbox[Symbol.asyncDispose]())

  function useHomes(folder: string | undefined): void {
    storeHostSetting(system.stateFolder, 'mount-point', `${sandbox.folder}/shared`)
    storeHostSetting(system.stateFolder, 'multi-user', folder && `${sandbox.folder}/${folder}`)
  }

  async function outputFor(person: string, line: string, ...flags: string[]): Promise<string> {
    const env = { CARDUMEN_PERSON: person }
    const { code, stdout, stderr } = await sandbox.run(['exec', ...flags, 'sh', '-ec', line], { env })
    assert.equal(code, 0, stderr)
    return stdout.trim().replaceAll(sandbox.folder, '')
  }

  it('by default, a program knows its person but has the home of the host, and doctor says so', async () => {
    useHomes(undefined)
    assert.equal(await outputFor('ana', 'echo $CARDUMEN_PERSON $HOME'), `ana ${process.env['HOME']}`)
    assert.equal(await checkHomes(system), undefined)
    const { stdout } = await sandbox.run(['doctor', '--json'], { env: { CARDUMEN_PERSON: 'ana' } })
    assert.match(stdout, /share this pool without homes/)
  })

  it('each person has a home, and each program a scratch folder that ends with it', async () => {
    useHomes('people')
    assert.equal(await outputFor('ana', 'cd; touch results; pwd'), '/people/ana')
    assert.equal(await outputFor('../ana', 'cd; ls; pwd'), '/people/%2e.%2fana')
    assert.equal(await outputFor('ana', 'echo ~ $TMPDIR', '-e', 'HOME=/a', '-e', 'TMPDIR=/b'), '/a /b')
    const scratch = await outputFor('ana', 'touch $TMPDIR/file; echo $TMPDIR')
    await until(() => !existsSync(scratch), 'the scratch folder is gone')
    assert.equal((await checkHomes(system))?.result, 'ok')
  })

  it("a person's commands leave a colleague's home and its history alone", slow, async () => {
    useHomes('shared/people')
    const as = (person: string, line: string) => sandbox.run(line.split(' '), { env: { CARDUMEN_PERSON: person } })
    for (const path of ['ana/thesis', 'ana/draft', 'ben/notes', 'cleo/all'])
      await system.files.put(`/people/${path}`, path, { parents: true })
    for (const path of ['ana/draft', 'cleo']) await system.files.remove(`/people/${path}`, { recursive: true })
    assert.doesNotMatch((await as('ben', 'undelete --list /')).stdout, /ana|cleo/)
    for (const line of ['collect --set-grace 1s', 'collect --set-history 1MB --folder /', 'cat /people/ana/thesis'])
      assert.match((await as('ben', line)).stderr, /--everyone/, line)
    for (const line of ['rm -r /people/', 'undelete /people/cleo']) assert.notEqual((await as('ben', line)).code, 0)
    assert.equal((await as('ben', 'undelete --purge /')).code, 0)
    assert.equal((await as('ben', 'cat --everyone /people/ana/thesis')).stdout, 'ana/thesis')
    for (const path of ['ana/draft', 'cleo']) await system.files.undelete(`/people/${path}`)
    await assert.rejects(system.files.undelete('/people/ben'))
  })

  it('each program and item has an id of its own, which a repeated attempt keeps', slow, async () => {
    await using own = new Sandbox()
    await own.json(['up', '-m', '1', '--cores', '2'])
    const script =
      'echo $CARDUMEN_PROGRAM_ID >> ids-$0-$CARDUMEN_ITEM; cd /; echo $CARDUMEN_SUBMIT_FOLDER >> $OLDPWD/$0'
    mkdirSync(`${own.folder}/other`)
    const { stderr } = await own.shell(`
      cardumen exec -n 2 sh -c '${script}' attached
      cardumen exec --folder other sh -c '${script}' named
      for round in 1 2; do cardumen exec -d --name s -n 2 sh -c '${script}' sweep; cardumen wait s; done
      cardumen exec -d --name r --retries 1 sh -c '${script}; false' repeated; cardumen wait r
      cardumen down`)
    const linesOf = (name: string): string[] => readFileSync(`${own.folder}/${name}`, 'utf8').trim().split('\n')
    const [first = '', second] = linesOf('ids-repeated-')
    assert.equal(first, second, stderr)
    const files = ['ids-attached-1', 'ids-attached-2', 'other/ids-named-', 'ids-sweep-1', 'ids-sweep-2']
    const ids = [first, ...files.flatMap(linesOf)]
    assert.equal(new Set(ids.filter((id) => /^[1-9]\d{17}$/.test(id))).size, 8, ids.join())
    const folders = new Set(['attached', 'other/named', 'sweep', 'repeated'].flatMap(linesOf))
    assert.deepEqual([...folders], [realpathSync(own.folder)])
  })

  it('settings that cannot work are refused', async () => {
    useHomes('shared/home')
    for (const [flags, message] of [
      [['--multi-user', 'people'], /absolute path/],
      [['--multi-user', '/dev/null/people'], /ENOTDIR/],
      [['--multi-user', `${sandbox.folder}/shared/home`], /need\s+FUSE/],
      [['--mount-point', 'default'], /below its mount point/],
      [['--lease', '1ms'], /from 2s to 24h/],
    ] as const) {
      const { code, stderr } = await sandbox.run(['up', ...flags], { env: { CARDUMEN_FUSE: 'no' } })
      assert.equal(code, 2)
      assert.match(stderr, message)
    }
  })

  it('a program inherits what a local child would', slow, async () => {
    const settings = 'umask 077; ulimit -St 900; ulimit -Sf 800000; renice -n 19 $$ >/dev/null; export TZ=America/Lima'
    const probe = `sh -c 'umask; ulimit -t; ulimit -f; nice; echo $TZ'`
    assert.match((await sandbox.shell('cardumen exec true <(:)')).stderr, /cannot inherit the descriptor/)
    const { stdout, stderr } = await sandbox.shell(`${settings}; ${probe} >&2; cardumen exec ${probe}`)
    assert.equal(stdout, stderr)
  })

  it('a submitter with fewer processors than the host is told', async () => {
    for (const homes of [undefined, 'people']) {
      useHomes(homes)
      const [fewer] = await reviewsOf(system, { processors: availableParallelism() - 1 })
      const [same] = await reviewsOf(system, { processors: availableParallelism() })
      assert.match(String(fewer?.differences), /affinity/)
      assert.deepEqual(same?.differences, [])
    }
  })

  it('a shared home is there in any working folder, and caches stay on the host', slowWithFuse, async () => {
    useHomes('shared/home')
    const line = 'echo one >> ~/notes; echo $PWD/. ~ $XDG_CACHE_HOME'
    assert.equal(await outputFor('ana', line), '/. /shared/home/ana /home/main/caches/ana')
    assert.equal(await outputFor('ana', line, '--in', '/'), '/shared/. /shared/home/ana /home/main/caches/ana')
    writeFileSync(`${sandbox.folder}/add.cjs`, `require('fs').appendFileSync(process.env.HOME + '/notes', 'two')`)
    await sandbox.run(['run', 'add.cjs'], { env: { CARDUMEN_PERSON: 'ana' } })
    assert.equal(await system.files.text('/home/ana/notes'), 'one\none\ntwo')
  })

  it('a script in a shared home is checked from a local folder', slowWithFuse, async () => {
    useHomes('shared/home')
    await system.files.put('/home/ana/job.sh', 'touch $PBS_JOBID', { parents: true })
    for (const path of ['~/job.sh', `${sandbox.folder}/shared/home/ana/job.sh`]) {
      const { stderr } = await sandbox.run(['exec', 'sh', '-c', `. ${path}`], { env: { CARDUMEN_PERSON: 'ana' } })
      assert.match(stderr, /PBS_JOBID, which would not be set/, path)
    }
  })

  it('a file whose folder is gone stays in its home', slowWithFuse, async () => {
    useHomes('shared/home')
    await system.files.put('/home/ben/keys/id', 'first', { parents: true })
    const script = 'exec 3<>~/keys/id; touch opened; until [ -e removed ]; do sleep 0.1; done; echo secret >&3'
    const ending = sandbox.run(['exec', 'sh', '-c', script], { env: { CARDUMEN_PERSON: 'ben' } })
    await until(() => existsSync(`${sandbox.folder}/opened`), 'the program has opened the file')
    await system.files.remove('/home/ben/keys', { recursive: true })
    writeFileSync(`${sandbox.folder}/removed`, '')
    const { stderr } = await ending
    assert.equal(await system.files.text(/\/home\/ben\/id\.conflict-\w+/.exec(stderr)?.[0] ?? stderr), 'secret\n')
  })

  for (const name of ['.history', 'results'])
    it(`a conflict on ~/${name} ${name === 'results' ? 'fails the program' : 'only warns'}`, slowWithFuse, async () => {
      useHomes('shared/home')
      const path = `/home/ben/${name}`
      await system.files.put(path, 'first', { parents: true })
      const script = `const file = fs.openSync(os.homedir() + '/${name}', 'r+')
        fs.writeSync(file, 'mine!')
        fs.writeFileSync('${name}.written', '')
        setInterval(() => fs.existsSync('${name}.replaced') && process.exit(fs.closeSync(file)), 20)`
      const ending = sandbox.run(['exec', process.execPath, '-e', script], { env: { CARDUMEN_PERSON: 'ben' } })
      await until(() => existsSync(`${sandbox.folder}/${name}.written`), 'the program has written')
      await system.files.put(path, 'the other')
      writeFileSync(`${sandbox.folder}/${name}.replaced`, '')
      const { code, stderr } = await ending
      assert.equal(code === 0, name !== 'results', stderr)
      assert.equal(await system.files.text(/\S+\.conflict-\w+/.exec(stderr)?.[0] ?? stderr), 'mine!')
      assert.equal(await system.files.text(path), 'the other')
    })
})

it("what a program submits is its person's, and its daemon and mount have the host's lease", slowWithFuse, async () => {
  await using sandbox = new Sandbox()
  const shared = `${sandbox.folder}/shared`
  const settings = ['--mount-point', shared, '--multi-user', `${shared}/home`, '--lease', '1m']
  await sandbox.json(['up', '-m', '1', '--cores', '3', ...settings])
  const next = `${cardumen} exec -d -E --name second --cores 2 sh -c 'echo $OMP_NUM_THREADS > ~/threads'`
  const env = { CARDUMEN_PERSON: 'ana' }
  await sandbox.run(['exec', '-d', '--name', 'first', '--cores', '1', 'sh', '-c', next], { env })
  for (const name of ['first', 'second']) assert.equal((await sandbox.run(['wait', name], { env })).code, 0)
  assert.match(JSON.stringify(await sandbox.json(['ps', 'ana:second', '--all'])), /"submitter":"ana@/)
  assert.equal((await sandbox.run(['cat', '/home/ana/threads'], { env })).stdout, '2\n')
  using state = new DatabaseSync(`${sandbox.home}/main/state.db`, { readOnly: true })
  const leases = state.prepare('SELECT ttl_ms FROM leases').all()
  assert.deepEqual(new Set(leases.map((row) => row['ttl_ms'])), new Set([60_000]))
  await sandbox.run(['down'])
})

it("the files of --output follow the submitter's umask", slow, async () => {
  await using sandbox = new Sandbox()
  await sandbox.json(['up', '-m', '1'])
  await using system = await join({ home: sandbox.home })
  await sandbox.shell(`umask 077; cardumen exec -d --name out --output /out sh -c 'echo; echo >&2'`)
  await system.runs.get('out').result()
  for (const path of ['/out', '/out.err'])
    assert.equal(permissionsOf((await system.files.stat(path)) as FileStat), 0o600)
  assert.equal((await sandbox.run(['exec', '-d', '-e', 'CARDUMEN_UMASK=9', 'true'])).code, 2)
  await sandbox.run(['down'])
})
