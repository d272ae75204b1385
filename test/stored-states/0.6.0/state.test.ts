/** What 0.6.0 added to the state is whole. The files are checked during the stored pause, and the work after it is resumed. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { lstat } from 'node:fs/promises'
import { defineWork, isCardumenError } from 'cardumen'
import { listDavPasswords, serveDav } from 'cardumen/http'
import { until } from '../../support/until.ts'
import { ran } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { runIn } from '../shell-script.ts'
import { canMount, itOpens, timeoutMs } from '../stored-state.ts'
import {
  type After,
  backlog,
  type Before,
  jobsCount,
  scheduleReport,
  serveTills,
  studio,
  Till,
  versionOf,
} from './studio.ts'

itOpens('0.6.0', ['sqlite', 'postgres', 'backup'], async (state) => {
  const { cardumen, check, checkMounted, engine, folder, way } = state
  const system = await state.join({ release: '2' })
  const { files, runs } = system
  const json = async (...args: string[]) => JSON.parse(await cardumen(...args, '--json')) as unknown
  const ranOf = (prefix: string): string[] =>
    ran.filter((line) => line.startsWith(prefix)).map((line) => line.slice(prefix.length))
  const texts = (folder: string, ...names: string[]) =>
    Array.fromAsync(names, (name) => files.text(`${folder}/${name}`).catch(() => 'none'))
  // On a server, the killed writer owns the directory until its lease has expired.
  await system.directory.lookup('/tree', { timeoutMs: 2 * timeoutMs })
  const before = JSON.parse(await files.text('/before.json')) as Before
  const after = JSON.parse(await files.text('/after.json')) as After

  await check('before any worker has started, a start by name gets the stored pattern and onConflict', async () => {
    const { invoice } = system.open(defineWork<typeof studio>('studio'))
    assertHas(await invoice.start({ tenant: 'acme-eu', number: 7, note: 'second' }), {
      key: 'invoice-acme%2Deu-7',
      isNew: false,
    })
    assertHas(await invoice.start({ tenant: 'acme', number: 7 }), { key: 'invoice-acme-7', isNew: true })
  })
  await system.serve(studio)
  await system.serve(backlog)
  await state.up('--members', '1', '--cores', '4')

  // Files need no resumption.
  await check('after a rekey, only the new capability and the new password work', async () => {
    await using dav = await serveDav(system, { acceptCapabilities: true, port: 0 })
    const status = async (secret: string) =>
      (await fetch(new URL('cat', dav.url), { headers: { authorization: `Basic ${btoa(`ana:${secret}`)}` } })).status
    assert.deepEqual(
      await Array.fromAsync(
        [before.photos, before.password, after.photos, after.password],
        async (secret) => (await status(secret)) === 200,
      ),
      [false, false, true, true],
    )
    assertHas(await listDavPasswords(system), [{ path: '/photos', isValid: true }])
  })

  await check('without a mount, links have their bytes, and pipes and sockets are symbolic links', async () => {
    assert.deepEqual(await texts('/tree/links', 'a', 'b', 'renamed', 'gone', 'old', 'replaced'), [
      ...Array(3).fill('first\nsecond\n'),
      'none',
      'apart\n',
      'new\n',
    ])
    for (const name of ['pipe', 'socket'])
      assertHas(
        [await files.stat(`/tree/${name}`), await files.text(`/tree/${name}`)],
        [{ isSymbolicLink: true }, `/dev/null/cardumen-${name}`],
      )
  })

  await check('a change by one name shows under all, and a removed name comes back as a file of its own', async () => {
    await files.undelete('/tree/links/gone')
    for (const path of ['links/b', 'links/old', 'many/30']) await files.put(`/tree/${path}`, 'put\n')
    assert.deepEqual(
      await texts('/tree', 'links/a', 'links/renamed', 'many/0', 'many/17', 'links/gone', 'links/replaced'),
      [...Array(4).fill('put\n'), 'first\nsecond\n', 'new\n'],
    )
  })

  const unmount = canMount ? await state.mount(`${folder}/whole`) : undefined
  const tree = `${folder}/whole/tree`
  await checkMounted('a mount shows the links as one file, and changes them so', () =>
    runIn(
      tree,
      String.raw`
      [ links/a -ef links/renamed ]
      [ "$(stat -c %h links/a links/old links/replaced links/gone many/5 | xargs)" = '3 1 1 1 31' ]
      rm links/a; ln links/b links/d; echo more >> links/d
      [ "$(xargs < links/renamed) $(stat -c %h links/b)" = 'put more 3' ]`,
    ),
  )

  await checkMounted('a mount shows the pipe and the socket, and the pipe carries data', () =>
    runIn(tree, '[ -S socket ]; [ $(stat -c %A pipe) = prw------- ]; echo through > pipe & [ $(cat pipe) = through ]'),
  )

  await checkMounted('a sparse file and its copy keep their holes', async () => {
    await runIn(
      folder,
      `echo start > sparse; poke sparse 10000000 middle; truncate -s 20000000 sparse; cmp sparse ${tree}/sparse; cmp sparse ${tree}/copy`,
    )
    for (const name of ['sparse', 'copy']) assert.ok((await lstat(`${tree}/${name}`)).blocks * 512 < 2_000_000, name)
  })

  await checkMounted('ctime is the time of the change, whatever mtime was set to', async () => {
    const { mtimeMs, ctimeMs } = await lstat(`${tree}/dated`)
    assert.deepEqual(
      [mtimeMs, ctimeMs >= before.changedFromMs - 1_000, ctimeMs <= before.changedToMs + 1_000],
      [1e12, true, true],
    )
  })
  await unmount?.()

  await check(
    'what was discarded before its folder is named, and a purge finds it in a folder that was brought back',
    async () => {
      assertHas(
        [await files.undelete('/removed', { skipDiscarded: false }), await texts('/removed', 'kept', 'discarded')],
        [{ discarded: ['/removed/discarded'] }, ['removed kept', 'removed discarded']],
      )
      assert.ok((await files.purge('/rebuilt')).deleted.files >= 1)
      assert.deepEqual(await texts('/rebuilt', 'kept', 'discarded'), ['rebuilt kept', 'none'])
    },
  )

  await check('a collection keeps the newest versions that fit the bound, and all present files', async () => {
    // The first pass spares them.
    for (const command of ['collect', 'collect', 'verify']) await cardumen(command)
    assert.equal((await Array.fromAsync(files.deleted('/runs/model'))).length, 2)
    await files.undelete('/runs/model', { as: 'previous' })
    assert.deepEqual(await texts('/runs', 'model', 'previous'), [versionOf(6), versionOf(5)])
  })

  if (engine !== undefined) {
    await check('files stop at the capacity', () =>
      assert.rejects(files.put('/large', randomBytes(24_000_000)), { code: 'disk-full' }),
    )

    await check('the restored database may be a copy until it is confirmed', async () => {
      assertHas(
        [await json('database'), await json('database', '--confirm')],
        [{ mayBeCopy: true }, { mayBeCopy: false }],
      )
    })
  }
  await check('a repeated call of an object may have its fields in another order', async () => {
    await serveTills(system)
    assert.equal(await system.open(Till, '/till').pay({ milk: 2, bread: 3, tea: 1 }, { key: 'order' }), 1)
    await assert.rejects(system.open(Till, '/till').pay({ milk: 1, bread: 3, tea: 2 }, { key: 'order' }), {
      code: 'key-reused',
    })
  })

  await check('a schedule knows its release, and what an older one has declared', async () => {
    await using older = await state.join({ release: '1' })
    const declare = async (pattern: string) => (await (await scheduleReport(older, pattern)).describe()).pattern
    // With a new pattern first, only the stored one tells a change from a restart.
    assert.deepEqual(
      [(await system.schedules.get('/schedules/report').describe()).pattern, await declare('0 9 3 1 *')],
      ['0 9 2 1 *', '0 9 3 1 *'],
    )
  })
  // With its own HOME, a program does not create the remembered folder of homes.
  if (way === 'sqlite')
    await check('the host remembers --multi-user', async () => {
      assert.equal(
        await cardumen('exec', '--env', `HOME=${folder}`, '--', 'sh', '-c', 'echo ${CARDUMEN_ACCOUNT_HOME+set}'),
        'set\n',
      )
    })
  await state.up('--members', '1', '--cores', '4', '--multi-user', `${folder}/people`)

  await check('all this time, the pause has held', async () => {
    assertHas(
      [await json('database'), ran, await texts('/study', 'prepare.txt', 'late.txt')],
      [{ isPaused: true }, [], ['none', 'none']],
    )
    await cardumen('work', 'resume')
    await runs.get('paused').result()
  })

  await check('jobs that a killed worker held run once, and its death does not count against them', async () => {
    const left = Array.from({ length: jobsCount - after.blocked }, (_, index) => after.blocked + index)
    for (const run of left.map((number) => runs.get(`send-${number}`))) {
      // A restore may take a held job for one that has begun, and then counts the worker's death against it.
      const isStopped = await run.result().then(
        () => false,
        (error: unknown) => isCardumenError(error, 'run-stopped'),
      )
      if (isStopped && way === 'backup') await run.retry()
      await run.result()
    }
    const sent = ranOf('send ')
      .map(Number)
      .sort((left, right) => left - right)
    assert.deepEqual(
      [
        sent.filter((number) => number >= after.blocked),
        sent.filter((number) => after.done.includes(number)),
        after.held.length >= 4,
      ],
      [left, [], true],
    )
  })

  await check(
    'a queue keeps its own pause; then the first arguments win, and a handler gets the class of its error',
    async () => {
      assert.deepEqual(ranOf('marked '), [])
      await system.queue('/queues/own').resume()
      assert.equal(await runs.get('invoice-acme%2Deu-7').result(), 'first')
      await until(() => ranOf('marked ').length > 0, 'the handler')
      assert.equal(ranOf('marked ')[0], 'true')
    },
  )

  await check('a shared child belongs to no parent, and gives its outcome to each call', async () => {
    await runs.get('ben').cancel({ descendants: true })
    await assert.rejects(runs.get('ben').result(), { code: 'cancelled' })
    await system.open(studio).publish.with({ key: 'new' }).start('cats')
    assertHas(await runs.get('encode-cats').describe(), { state: 'waiting', parent: undefined })
    await runs.get('encode-cats').send('word', 'mp4')
    assert.deepEqual(
      [await Array.fromAsync(['eva', 'twice', 'new'], (key) => runs.get(key).result()), ranOf('encode ')],
      [['mp4', ['mp4', 'mp4'], 'mp4'], []],
    )
  })

  await check('the parent of a cancelled shared child learns of it', () =>
    assert.rejects(runs.get('dora').result(), (error: Error) =>
      [error, error.cause].some((each) => Object(each).code === 'cancelled'),
    ),
  )

  await check('programs start after the others, or fail with them', async () => {
    await cardumen('wait', 'report', 'late')
    assert.equal((await state.command('wait', 'doomed')).code, 1)
    const [frame = '', report = '', late = '', ...never] = await texts(
      '/study',
      'frame-2.txt',
      'report.txt',
      'late.txt',
      'doomed.txt',
      'killed.txt',
    )
    assert.match(frame, /early.* prepare/)
    assert.match(report, /broken.* frame-1 frame-2/)
    assert.match(late, /prepare/)
    assert.deepEqual(never, ['none', 'none'])
  })

  await check("programs keep their person, and their submitter's umask and time zone", async () => {
    const lines = await texts('/study', 'prepare.txt', 'frame-1.txt', 'report.txt')
    assert.deepEqual(
      lines.map((line) => line.split(' ', 5).join(' ')),
      ['ana ana 0077 America/Lima 2', 'ana ana 0077 America/Lima 1', 'ben ben 0002 Asia/Tokyo 3'],
    )
    assertHas(await json('ps', '--people'), [
      { person: 'ana', running: 0, waiting: 0 },
      { person: 'ben', running: 0, waiting: 0 },
    ])
    assert.match(await cardumen('audit', '--what', 'cancelled', '--json'), /killed/)
  })
})
