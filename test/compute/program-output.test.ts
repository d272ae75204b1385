/** What detached programs leave behind: files of output, logs and figures, on real daemons. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { deleteOutputOfDeletedRuns, printedStartsOf } from '../../src/compute/node/detached/kept-output.ts'
import type { Detached } from '../../src/compute/detached/inspect.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'

const onLinux = onlyIf(process.platform === 'linux', 'on Linux')

describe('a detached program', slow, () => {
  let sandbox: Sandbox
  let system: System
  const pathOf = (file: string): string => `${sandbox.folder}/${file}`
  const awaiting = (file: string): string => `until [ -e ${file} ]; do sleep 0.1; done`
  const ended = (name: string) => system.runs.get(name).result()
  const submit = (name: string, flags: string, script: string) =>
    cardumen(`exec -d --name ${name} ${flags} sh -c`, script)

  async function cardumen(line: string, ...more: string[]): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run([...line.split(/ +/), ...more])
    assert.equal(code, 0, stderr)
    return stdout + stderr
  }

  async function textsIn(folder: string): Promise<Record<string, string>> {
    const texts: Record<string, string> = {}
    for await (const { name } of system.files.list(folder)) texts[name] = await system.files.text(`${folder}/${name}`)
    return texts
  }

  before(async () => {
    sandbox = new Sandbox()
    await cardumen('up --members 1 --cores 4')
    system = await join({ home: sandbox.home })
    sandbox.use(system)
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('writes the output of each item to a file, and keeps that of a failed start beside it', async () => {
    await system.files.mkdir('/study')
    const script = 'printf "item {}"; [ {} = 1 -o -e tried ] || { touch tried; echo oh >&2; exit 1; }; echo " done"'
    await submit('items', '-n 2 --retries 1 --in /study --output out/{}.txt', script)
    await ended('items')
    assert.deepEqual(await textsIn('/study/out'), {
      '1.txt': 'item 1 done\n',
      '2.txt': 'item 2 done\n',
      '2.txt.~1~': 'item 2',
      '2.txt.err.~1~': 'oh\n',
    })
  })

  it('writes the bytes of each rank unchanged', async () => {
    await submit('ranks', '--gang 2 --output /ranks/{}', 'head -c $(({} * 90000)) /bin/sh | tee bytes{}')
    await ended('ranks')
    for (const rank of [0, 1])
      assert.ok(readFileSync(pathOf(`bytes${rank}`)).equals(await system.files.read(`/ranks/${rank}`)))
  })

  it('lets its filters finish, while its other children are killed', onLinux, async () => {
    // The filter's input ends only with the last child that holds the pipe.
    const script = 'exec > >(sort -n | tee sorted); sleep 600 & sleep 600 <&0 & seq 20000 -1 1'
    await cardumen('exec -d --name filtered --stop-timeout 5m --output /filtered/out bash -c', script)
    await ended('filtered')
    const out = Array.from({ length: 20_000 }, (_, at) => `${at + 1}\n`).join('')
    assert.deepEqual(await textsIn('/filtered'), { out })
    assert.equal(readFileSync(pathOf('sorted'), 'utf8'), out)
  })

  it('warns when it kills a filter that does not finish', onLinux, async () => {
    await submit('stuck', '--stop-timeout 1s', `: | { touch reading; sleep 600; } & ${awaiting('reading')}`)
    assert.match(await cardumen('logs stuck --follow'), /killed 1000 ms after .* may be incomplete/)
  })

  it('fails if its output cannot be stored', async () => {
    await submit('robbed', '--output /robbed', `${awaiting('removed')}; echo result`)
    await system.files.remove('/robbed')
    writeFileSync(pathOf('removed'), '')
    await assert.rejects(ended('robbed'), /could not be stored in \/robbed: another program/)
  })

  it('has a log that shows or counts every line of all ranks', async () => {
    await submit('flood', '--gang 2', 'seq 50000')
    const followed = await cardumen('logs flood --raw --since 1h --follow')
    const stored = await cardumen('logs flood --raw --since 1h')
    assert.match(stored, /older lines are no longer kept/)
    for (const text of [followed, stored]) {
      const counts = text.matchAll(/^\[\d] \d+$|(\d+) (?:older )?line/gm).map((match) => Number(match[1] ?? 1))
      assert.equal(
        counts.reduce((sum, count) => sum + count),
        100_000,
      )
    }
  })

  it('keeps all that each rank prints, unchanged, until its run is deleted', async () => {
    const script = `seq 200000; printf 'token: the\\r\\33[1m{}'; echo oh {} >&2`
    await submit('whole', '--gang 2', script)
    const outputOf = (rank: number): string =>
      `${Array.from({ length: 200_000 }, (_, at) => at + 1).join('\n')}\ntoken: the\r\u001B[1m${rank}`
    const raw = (...flags: string[]) => sandbox.run(['logs', 'whole', '--raw', ...flags])
    assert.ok((await raw('--follow', '--rank', '1')).stdout === outputOf(1))
    const { engine } = system.internals.member
    await deleteOutputOfDeletedRuns(engine)
    const { stdout, stderr } = await raw()
    assert.deepEqual([stdout === outputOf(0) + outputOf(1), stderr], [true, 'oh 0\noh 1\n'])
    assert.equal((await raw('--tail', '2')).stdout, '200000\ntoken: the\r\u001B[1m1')
    const run = await system.runs.get('whole').describe()
    await submit('whole', '--output /dev/null', 'echo')
    await deleteOutputOfDeletedRuns(engine)
    assert.deepEqual(await printedStartsOf(engine, run), [])
  })

  it('keeps the output of each start of an item, and says that there were several', async () => {
    await submit('twice', '-n 1 --retries 1', '[ -e once ] && exec echo whole; touch once; printf half; exit 1')
    await ended('twice')
    assert.match(await cardumen('logs twice/1 --raw'), /^halfwhole\n.* 2 starts.* --start 2/)
    assert.equal(await cardumen('logs twice/1 --raw --start 2'), 'whole\n')
  })

  it('shows its progress bar while it runs', async () => {
    const errors = async () =>
      (await Array.fromAsync(system.runs.get('bar').logs()))
        .filter(({ level }) => level === 'error')
        .map(({ text }) => text)
    await submit('bar', '', `printf '\\r1/3\\r2/3' >&2; ${awaiting('seen')}; printf '\\r3/3\\n' >&2`)
    await eventually(async () => assert.deepEqual(await errors(), ['2/3']))
    writeFileSync(pathOf('seen'), '')
    await ended('bar')
    assert.deepEqual(await errors(), ['2/3', '3/3'])
  })

  it('keeps its host, duration and peak memory, however it ends', async () => {
    const forks = '$data = "x"; $data x= 3e7; fork; fork; $data =~ tr/x/y/; sleep 600'
    await submit('used', '-n 3 --memory 100M', `case {} in 2) perl -e '${forks}';; 3) touch waits; sleep 600;; esac`)
    await until(() => existsSync(pathOf('waits')), 'the last item runs')
    await system.runs.get('used/3').cancel()
    await assert.rejects(ended('used'))
    const [, ...items] = await sandbox.json<Detached[]>(['ps', 'used', '--all'])
    assert.deepEqual(
      items.map(({ state, host, durationMs }) => [state, typeof host, typeof durationMs]),
      ['done', 'failed', 'cancelled'].map((state) => [state, 'string', 'number']),
    )
    assert.ok((items[1]?.peakMemoryBytes ?? 0) > 100 * 2 ** 20)
    assert.match(await cardumen('ps used/2'), /memory limit\. It ran for .+ on .+, with a peak of 1\d\d/)
  })

  it('gets the cards that its host has declared', async () => {
    const env = { CUDA_VISIBLE_DEVICES: '3,GPU-8932f937' }
    assert.match((await sandbox.run(['up', '--members', '1', '--resource', 'gpu=4'], { env })).stderr, /offers 2 gpu/)
    await submit('cards', '--gang 2 --resource gpu --output /cards/{}', 'echo $CUDA_VISIBLE_DEVICES')
    await ended('cards')
    assert.deepEqual(await textsIn('/cards'), { 0: '3\n', 1: 'GPU-8932f937\n' })
  })

  it('stores its last words when its daemon leaves', async () => {
    const script = '[ -e began ] && exec echo again; trap "echo saved; exit" TERM; touch began; sleep 600 & wait'
    await submit('moved', '--output /moved/out', script)
    await until(() => existsSync(pathOf('began')), 'it has begun')
    await cardumen('down')
    await cardumen('up --members 1')
    await ended('moved')
    assert.deepEqual(await textsIn('/moved'), { out: 'again\n', 'out.~1~': 'saved\n' })
  })
})
