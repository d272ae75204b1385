/** Plays in the built site with a real browser. `build.ts` runs this with `--check`, and passes the site's base. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { after, test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import axe from 'axe-core'
import type { BrowserContextOptions, FrameLocator, Page } from 'playwright-core'
import { sourceFiles } from '../scripts/source-files.ts'
import { root } from '../scripts/tools.ts'
import { exerciseOfFile, exercises } from '../src/lab/course/exercises.ts'
import { gradeOf } from '../src/lab/course/grade.ts'
import { judgeSchedule } from '../src/lab/course/judge-schedule.ts'
import { stripTypes } from '../src/lab/node/solution-file.ts'
import { modelOf } from '../src/lab/protocol/algorithm-model.ts'
import { variantOf } from '../src/lab/protocol/variant.ts'
import { algorithms } from '../src/lab/subjects.ts'
import { restlessText } from '../src/simulator/explorer/replay.ts'
import { assertQuiet, launchBrowser, newPage, waitMsMax } from '../test/console/fixtures/browser.ts'
import { labExports, sourceOf } from './build-playground.ts'
import { sheetOf } from './exercise-pages.ts'
import { answer } from './playground/answer.ts'
import { editedAlgorithm } from './playground/edited-algorithm.ts'
import { withTypesErased } from './playground/erasable-syntax.ts'
import { PlayedRun } from './playground/played-run.ts'
import { search } from './playground/search.ts'
import { inSpanish } from './playground/spanish.ts'
import { serve } from './serve.ts'

const bytesMax = 150_000
const folder = join(root, 'build', 'site')
const base = process.env['SITE_BASE'] ?? '/'
const { server, address } = await serve(folder, base, 0)
const browser = await launchBrowser()
after(async () => {
  await browser.close()
  server.close()
})

const devices: Readonly<Record<string, BrowserContextOptions>> = {
  desktop: { viewport: { width: 1_440, height: 1_000 } },
  phone: { viewport: { width: 360, height: 740 }, isMobile: true, hasTouch: true, colorScheme: 'dark' },
}
const languages = [
  { page: '06-election.html', undo: 'Undo', step: 'Step', verdict: 'm1 follows m1, although' },
  { page: '06-election.es.html', undo: 'Deshacer', step: 'Paso', verdict: 'm1 sigue a m1, aunque' },
]
const exclusion = 'playground.html#playground=1&algorithm=ricart-agrawala&members=2'

for (const [device, options] of Object.entries(devices)) {
  for (const { page: path, undo, step, verdict } of languages) {
    test(`${path} can be played on a ${device}, and axe finds nothing`, async (context) => {
      const { page, frame } = await open(context, path, options)
      const work = async (within: FrameLocator, count: number): Promise<void> => {
        for (let made = 1; made <= count; made++) {
          await settled(page)
          const button = within.locator(within === frame ? 'button.work' : '.members button.work').first()
          await (options.hasTouch === true ? button.tap() : button.click())
          await says(within, `${step} ${made}.`)
        }
      }
      await work(frame, 4)
      await press(frame, undo)
      await says(frame, `${step} 3.`)
      // In the second playground, m1 calls an election, and its timer fires early.
      const second = page.locator('iframe.playground').last().contentFrame()
      await work(second, 2)
      await says(second, verdict)
      await assertAccessible(page)
    })
  }
}

test(`each lesson loads less than ${bytesMax} compressed bytes`, async (context) => {
  const lessons = readdirSync(join(folder, 'course')).filter((name) => /^\d\d-.*\.html$/.test(name))
  assert.equal(lessons.length, 24)
  const page = await newPage(browser)
  context.after(() => page.context().close())
  for (const lesson of lessons) {
    // With a server of its own, a lesson has an empty cache, and is not charged for a late request of another.
    const own = await serve(folder, base, 0)
    context.after(() => own.server.close())
    const paths = new Set<string>()
    own.server.on('request', ({ url = '' }) => paths.add(url.slice(base.length).replace(/\?.*/, '')))
    await page.goto(`${own.address}course/${lesson}`)
    await settled(page)
    assert.ok(paths.has('playground/lab-worker.js'), lesson)
    const bytes = [...paths].reduce((sum, path) => sum + gzipSync(readFileSync(join(folder, path))).length, 0)
    context.diagnostic(`${lesson}: ${bytes} bytes`)
    assert.ok(bytes < bytesMax, `${lesson} loads ${bytes} bytes: ${[...paths].join(' ')}`)
  }
})

test('a seed plays a run to its end, and the URL holds it', async (context) => {
  const { page, frame } = await open(context, exclusion)
  await press(frame, 'Play')
  await says(frame, 'Step 8. Only a fault can still happen')
  await page.waitForURL(/moves=(?:[^-]+-){7}/)
  await page.reload()
  await says(frame, 'Step 8.')
  await press(frame, 'Undo')
  await says(frame, 'Step 7.')
  await press(frame, 'Redo')
  await says(frame, 'Step 8.')
})

test('the search finds a planted bug without a fault, and the command line replays the saved schedule', async (context) => {
  const { page, frame } = await open(context, exclusion)
  await press(frame, 'Find the bug from here')
  await says(frame, 'The search found no bug within its bounds')
  await frame.getByLabel('Planted bug').selectOption('no-tie-break')
  await press(frame, 'Find the bug from here')
  await says(frame, 'Step 6. A claim is broken: exclusion')
  assert.match(await replayed(page, frame), /6 steps\s+broken +exclusion/)
})

test('a run that leaves the assumptions says so, and is replayed too', async (context) => {
  const { page, frame } = await open(context, exclusion)
  await press(frame, 'Call enter: m1')
  await press(frame, 'Drop: REQUEST time=1 from m1 to m2')
  await says(frame, 'a reliable link lost a message')
  await press(frame, 'Find the bug from here')
  await says(frame, 'A claim is broken: progress')
  assert.match(await replayed(page, frame), /broken +progress/)
})

test('edited code runs apart from the page, and from a link only after a click', async (context) => {
  const { page, frame } = await open(context, exclusion)
  await press(frame, 'Edit the code')
  await run(
    frame,
    `export default { initial: (): object => ({ seen: '<img src=x> ' + origin }),
      step(_state, _input, _context, effects) { effects.outcome({ kind: 'entered' }) } }`,
  )
  await frame.locator('.members').getByText('<img src=x> null').first().waitFor()
  await press(frame, 'Find the bug from here')
  await says(frame, 'Step 2. A claim is broken: exclusion')
  await assertAccessible(page)

  await page.waitForURL(/moves=.*code=/)
  await page.reload()
  await frame.getByText('This link contains code').waitFor()
  await frame.locator('.cm-content').getByText('entered').waitFor()
  assert.equal(await frame.locator('iframe').count(), 0)
  await press(frame, 'Run this code')
  await says(frame, 'Step 2. A claim is broken: exclusion')
})

test('code that throws, uses the network, forges an answer or loops is reported, and the page goes on', async (context) => {
  const { page, frame } = await open(context, exclusion)
  const requests: string[] = []
  server.on('request', ({ url = '' }) => requests.push(url))
  await press(frame, 'Edit the code')
  for (const [code, said] of [
    ['\nMath.random()', 'use context.random. (line 2)'],
    [`const x = new XMLHttpRequest(); x.open('GET', '${address}secret', false); x.send()`, 'NetworkError'],
    [`postMessage('{"moves":7}')`, 'not valid'],
  ] as const) {
    await run(frame, code)
    await says(frame, said)
  }
  assert.ok(!requests.some((url) => url.includes('secret')))
  await run(frame, 'export default { initial: () => ({}), step() { for (;;); } }')
  await says(frame, 'Your code is running')
  await page.evaluate('window.hasTimeLimits = true')
  await press(frame, 'Call enter: m1')
  await says(frame, 'The code was stopped after 5 seconds')
  await press(frame, 'Restore the original')
  await frame.locator('.members').getByText('phase').first().waitFor()
})

test("the playground follows the site's switch for the theme", async (context) => {
  const { page, frame } = await open(context, exclusion, devices['desktop'])
  await settled(page)
  await page.getByRole('switch').first().press('Enter')
  await frame.locator('html[style*=dark]').waitFor()
  await assertAccessible(page)
})

test('a damaged link is reported, and the playground can start over', async (context) => {
  const { page, frame } = await open(context, `${exclusion}&code=AAAA`)
  await says(frame, 'The code in this link is damaged')
  await press(frame, 'Start over')
  await frame.getByLabel('Algorithm').selectOption('raft')
  await frame.getByText('term').first().waitFor()
  assertQuiet(page)
})

test('every algorithm plays the same from its sources, from its bundle and from the editor', async () => {
  const exported = await labExports()
  for (const algorithm of algorithms) {
    const { name } = algorithm
    const action = { kind: 'play', seed: 1, hasFaults: true } as const
    let view = answer(algorithm, { variant: name, moves: [] })
    for (let step = 0; step < 8; step++) view = answer(algorithm, { variant: name, moves: view.moves, action })
    assert.ok(view.events.length > 0, name)
    assert.deepEqual(view.departures, [], name)

    const script = readFileSync(join(folder, 'playground', 'algorithms', `${name}.js`), 'base64')
    const bundled = (await import(`data:text/javascript;base64,${script}`)) as { algorithm: typeof algorithm }
    const { text, imports } = sourceOf(algorithm, exported)
    const modules = imports.map(async ({ written, path }) => [written, (await import(path)) as object] as const)
    const edited = editedAlgorithm({ algorithm, imports: Object.fromEntries(await Promise.all(modules)) }, text)
    for (const other of [bundled.algorithm, edited])
      assert.deepEqual(answer(other, { variant: name, moves: view.moves }), view, name)
  }
})

test('the search finds the claim that each change of a lesson breaks', async () => {
  const exported = await labExports()
  const lessons = sourceFiles(root, ['docs/course'], ['.md']).filter(({ path }) => !path.endsWith('.es.md'))
  const changes = lessons.flatMap(({ text }) => [...text.matchAll(/```diff (\S+) (\S+)\n-(.*)\n(?:\+(.*)\n)?```/g)])
  assert.ok(changes.length > 0)
  for (const [, name, claim, removed = '', added = ''] of changes) {
    const algorithm = algorithms.find((each) => each.name === name) ?? assert.fail(name)
    const code = sourceOf(algorithm, exported).text.replace(removed, added)
    const variant = variantOf(editedAlgorithm({ algorithm, imports: {} }, code), {})
    const played = new PlayedRun(variant, modelOf(variant).members.length)
    search(played, false, Infinity)
    assert.equal(played.view().violation?.split(':')[0], claim, name)
  }
})

test('the browser refuses the same TypeScript as the command, at the same line', () => {
  const refused = [
    'enum A { b }',
    'export const enum A { b }',
    'namespace A { export const b = 1 }',
    'export namespace A.B { interface C {} function d() {} }',
    'module A {}',
    'class A { constructor(private b = 1) {} }',
    'class A { constructor(a: 1, readonly b: 2) {} }',
    'import a = require("b")',
    'export = 1',
    'const a = <string[]>[]',
    'a(<B>(c))',
  ]
  const accepted = [
    'declare enum A { b }',
    'namespace A { export type B = { c: 1 } }\nconst d = 1',
    'declare namespace A { const b: 1 }',
    'import type a = require("b")',
    'const a = <T>(b: T): T => b, c = { enum: 1, export: 2, *d<T>() {} }, e = function* <T>() {}',
    'const a = async <T,>(b: readonly T[], readonly: 1) => c<T>(readonly as 1) < d',
    'a.of<B>(c).return<D>(e)',
    'class A<T> { private b = new Map<T, T>(); readonly c?: <U>(d: U) => U; e<U>() {} }',
  ]
  const sources = sourceFiles(root, ['src/lab', 'test/course/solutions'], ['.ts']).map(({ text }) => text)
  const inBrowser = (code: string): string => withTypesErased(code, { transforms: ['typescript'] })
  for (const strip of [stripTypes, inBrowser]) {
    for (const code of refused)
      assert.throws(() => strip(`let z\n${code}`), { message: /^Node cannot run this/, loc: { line: 2 } }, code)
    for (const code of [...accepted, ...sources]) assert.doesNotThrow(() => strip(code), code.slice(0, 200))
  }
})

test('an edited algorithm with an enum is refused with its line, also in Spanish', () => {
  const algorithm = algorithms[0] ?? assert.fail()
  assert.throws(
    () => editedAlgorithm({ algorithm, imports: {} }, '\nenum Kind { one }'),
    ({ message }: Error) => /en la línea 2: Node no puede ejecutar este TypeScript/.test(inSpanish(message)),
  )
})

test('members that only an early timer could release count as stuck', () => {
  const algorithm = algorithms.find(({ name }) => name === 'textbook-two-phase-commit') ?? assert.fail()
  const variant = `${algorithm.name},break=dead-coordinator`
  const { violation } = answer(algorithm, { variant, members: 3, moves: ['c1.0', 'x1.0'] })
  assert.equal(violation, restlessText)
})

test('the picture of lesson 4 shows no clock beside that of the machine', async (context) => {
  const { frame } = await open(context, 'playground.html#playground=1&algorithm=textbook-lamport-clock&members=2')
  await press(frame, 'Play')
  await frame.locator('.details', { hasText: /step \d+ .*stamp=/ }).waitFor()
  assert.doesNotMatch((await frame.locator('.space-time').textContent()) ?? '', /Lamport|\bms\b/)
})

test('a Spanish playground tells events and errors in Spanish', async (context) => {
  const { frame } = await open(context, '06-election.es.html')
  await press(frame, 'Hacer caer: m3')
  await frame.locator('.details', { hasText: 'falla: caída' }).waitFor()
  await press(frame, 'Editar el código')
  await type(frame, '\nMath.random()')
  await press(frame, 'Ejecutar este código')
  await says(frame, 'Una máquina no debe usar Math.random; usa context.random. (línea 2)')
})

test('no sentence in the comments of a Spanish skeleton is left in English', () => {
  for (const exercise of exercises)
    for (const comment of sheetOf(exercise, 'en').skeleton.match(/\/\/ [A-Z].*/g) ?? [])
      assert.ok(!sheetOf(exercise, 'es').skeleton.includes(comment), comment)
})

test('the site shows no solution of an exercise', () => {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  assert.deepEqual(
    paths.filter((path) => /^source\/test(?:\/course|\.|\/index)/.test(path)),
    [],
  )
})

test('each exercise has a page in both languages, to which its lesson and the list lead', () => {
  const read = (path: string): string => readFileSync(join(folder, 'course', path), 'utf8')
  const lessons = readdirSync(join(folder, 'course')).filter((name) => /^\d\d-[^.]*\.html$/.test(name))
  for (const { name, lesson } of exercises)
    for (const ending of ['.html', '.es.html']) {
      assert.ok(read(`exercises/${name}${ending}`).includes(`?exercise=${name}"`), name)
      for (const path of [lessons.toSorted()[lesson - 1] ?? '', 'exercises/all.html'])
        assert.ok(read(path.replace('.html', ending)).includes(`/${name}${ending}"`), `${path}: ${name}`)
    }
})

for (const [device, options] of Object.entries(devices)) {
  test(`an exercise is graded on a ${device}, and its counterexample can be played`, async (context) => {
    const { page, frame } = await open(context, 'exercises/write-exclusion.es.html', options)
    await graded(frame, 'Aún sin calificar')
    const loaded = await frame.locator('html').evaluate(() => performance.getEntries().map(({ name }) => name))
    assert.doesNotMatch(loaded.join(), /grader-worker/)
    await press(frame, 'Calificar')
    await graded(frame, /^0 de \d+ puntos/)
    await frame.getByRole('button', { name: 'Ver la ejecución' }).first().press('Enter')
    await says(frame, 'Se viola una propiedad')
    await assertAccessible(page)
    await press(frame, 'Deshacer')
    await says(frame, 'Hasta ahora no se viola')
  })
}

test('a played run becomes the solution of an exercise, which is downloaded under its name', async (context) => {
  const { page, frame } = await open(context, 'exercises/break-exclusion.html')
  const right = readFileSync(join(root, 'test/course/solutions/break-exclusion/right.txt'), 'utf8')
  await type(frame, right.trim().replace(/\n.*$/, ''))
  await press(frame, 'Grade')
  await press(frame, 'Show the run: violation')
  await says(frame, 'No claim is broken so far')
  await frame.locator('.flights button.work').first().press('Enter')
  await says(frame, 'A claim is broken')
  await press(frame, 'Use this run as my solution')
  await graded(frame, '10 of 10 points. Solved!')
  const [download] = await Promise.all([page.waitForEvent('download'), press(frame, 'Download break-exclusion.txt')])
  const exercise = exerciseOfFile(download.suggestedFilename())
  assert.ok(exercise?.kind === 'break')
  const verdicts = judgeSchedule(exercise, readFileSync(await download.path(), 'utf8'), 'en')
  assert.equal(gradeOf(exercise, verdicts, 'en').points, 10)
})

test('work on an exercise survives a reload and a reset, and two tabs show the same', async (context) => {
  const { page, frame } = await open(context, 'exercises/predict-lamport.html')
  await type(frame, 'a = 41')
  await page.reload()
  await holds(frame, 'a = 41')
  const tab = await page.context().newPage()
  await tab.goto(`${address}course/exercises/predict-lamport.es.html`)
  const other = tab.frameLocator('iframe.playground')
  await type(other, 'a = 42')
  await holds(frame, 'a = 42')
  await press(frame, 'Restore the skeleton')
  await holds(other, 'd =')
  await press(frame, 'Bring my work back')
  await holds(other, 'a = 42')

  await page.evaluate(`for (let size = 1 << 23, key = 0; size > 0; )
    try { localStorage.setItem(key++, 'x'.repeat(size)) } catch { size >>= 1 }`)
  await type(frame, 'a = 43 # This does not fit.')
  await frame.getByText('cannot keep your work').waitFor()
  await frame.locator('html').evaluate(() => dispatchEvent(new Event('focus')))
  await holds(frame, 'a = 43')
  await page.evaluate('localStorage.clear()')
  await type(frame, 'a = 44')
  await frame.getByText('Your work is kept').waitFor()
  assertQuiet(page)
})

test('an exercise works without storage, and after the grader has failed to load or was stopped', async (context) => {
  const { page, frame } = await open(context, 'exercises/write-exclusion.html')
  await page.addInitScript(`if (location.pathname.includes('/playground/'))
    Object.defineProperty(window, 'localStorage', { get() { throw new DOMException('', 'SecurityError') } })`)
  await page.reload()
  await frame.getByText('cannot keep your work').waitFor()
  await page.route('**/grader-worker.js', (route) => route.abort(), { times: 1 })
  await press(frame, 'Grade')
  await graded(frame, 'could not be loaded')
  // No count sees the steps of a regular expression.
  await type(frame, `/(a+)+\\1b/.test('a'.repeat(99))`)
  await press(frame, 'Grade')
  await frame.locator('iframe').waitFor({ state: 'attached' })
  await press(frame, 'Stop grading')
  await graded(frame, 'there is no grade')
  await type(frame, 'export default { initial: () => ({}), step() { for (;;); } }')
  await press(frame, 'Grade')
  await frame.getByText('The rule "ends" is broken at line 1').first().waitFor()
})

test('every replaced solution can be brought back after a reload, also one that release 0.7.0 has stored', async (context) => {
  const { page, frame } = await open(context, 'exercises/predict-lamport.html')
  await page.evaluate(`localStorage.setItem('cardumen:exercise:predict-lamport', 'a = 41')`)
  await page.reload()
  await holds(frame, 'a = 41')
  await press(frame, 'Restore the skeleton')
  await type(frame, 'a = 42')
  await frame.getByRole('button', { name: 'Restore the skeleton' }).dblclick()
  await page.reload()
  await holds(frame, 'd =')
  await frame.getByRole('button', { name: 'Bring my work back' }).dblclick()
  await holds(frame, 'a = 42')
  await press(frame, 'Bring my work back')
  await holds(frame, 'a = 41')
  await assertAccessible(page)
})

test("the playground keeps a draft across a reload, a restore, another algorithm and someone else's link", async (context) => {
  const { page, frame } = await open(context, exclusion)
  const code = (mark: string): string => `export default { initial: () => ({}), step() {} } // ${mark}`
  await press(frame, 'Edit the code')
  await run(frame, code('has run'))
  await page.waitForURL(/code=/)
  const link = page.url()
  await type(frame, code('is newer'))
  await page.reload()
  await holds(frame, 'is newer')
  await press(frame, 'Restore the original')
  await holds(frame, 'REQUEST')
  await page.waitForURL(({ hash }) => !hash.includes('code='))
  await page.reload()
  await press(frame, 'Edit the code')
  await press(frame, 'Bring my work back')
  await holds(frame, 'is newer')

  await press(frame, 'Call enter: m1')
  await says(frame, 'Step 1.')
  await frame.getByLabel('Algorithm').selectOption('raft')
  await holds(frame, 'Raft')
  await frame.getByLabel('Algorithm').selectOption('ricart-agrawala')
  await holds(frame, 'is newer')
  await says(frame, 'Step 1.')

  await type(frame, `${code('is newer')} and mine`)
  const tab = await page.context().newPage()
  await tab.goto(link)
  const other = tab.frameLocator('iframe.playground')
  await holds(other, 'has run')
  assert.match(await frame.locator('.cm-content').innerText(), /and mine/)
  await press(other, 'Run this code')
  await holds(frame, 'has run')
  await press(frame, 'Bring my work back')
  await holds(other, 'and mine')
  assertQuiet(page)
})

test('a change of language keeps the runs of all playgrounds, and that of an exercise', async (context) => {
  const { page, frame } = await open(context, '06-election.html')
  const second = page.locator('iframe.playground').last().contentFrame()
  await settled(page)
  for (const each of [frame, second]) {
    await press(each, 'Crash: m3')
    await says(each, 'Step 1.')
  }
  await page.getByRole('link', { name: 'En español' }).last().click()
  for (const each of [frame, second]) await says(each, 'Paso 1.')

  await page.goto(`${address}course/exercises/break-exclusion.html`)
  await press(frame, 'Crash: m1')
  await says(frame, 'Step 1.')
  await page.locator('header a[hreflang]').click()
  await says(frame, 'Paso 1.')
  await page.reload()
  await says(frame, 'Paso 1.')
  assertQuiet(page)
})

const refusals = {
  full: `for (let size = 1 << 23, key = localStorage.length; size > 0; )
    try { localStorage.setItem(key++, 'x'.repeat(size)) } catch { size >>= 1 }`,
  denied: `for (const name of ['localStorage', 'sessionStorage'])
    Object.defineProperty(window, name, { get() { throw new DOMException('', 'SecurityError') } })`,
}
for (const [state, refuse] of Object.entries(refusals))
  test(`work outlasts a change of language when the storage is ${state}, and the browser asks before it leaves`, async (context) => {
    const { page, frame } = await open(context, 'exercises/predict-lamport.html')
    await settledSite(page)
    await page.evaluate(refuse)
    if (state === 'denied') await page.addInitScript(`if (window !== top) { ${refuse} }`)
    await page.getByRole('link', { name: 'En español' }).last().click()
    await frame.getByText('Aún sin calificar').waitFor()
    await type(frame, 'a = 41')
    await press(frame, 'Restaurar el esqueleto')
    await type(frame, 'a = 42')
    await page.locator('header a[hreflang]').click()
    await frame.getByText('cannot keep your work').waitFor()
    await holds(frame, 'a = 42')
    assert.equal(await page.evaluate(`dispatchEvent(new Event('beforeunload', { cancelable: true }))`), false)
    if (state === 'full') {
      page.removeAllListeners('dialog').on('dialog', (dialog) => void dialog.accept())
      await page.reload()
      await holds(frame, 'a = 42')
    }
    await press(frame, 'Bring my work back')
    await holds(frame, 'a = 41')
  })

for (const [device, options] of Object.entries(devices)) {
  test(`on a ${device}, a double click makes one move, and no other control comes under the pointer`, async (context) => {
    const { page, frame } = await open(context, '05-exclusion.html', options)
    await settled(page)
    const moves = ['Call enter: m1', 'Call enter: m3', 'Deliver: ', 'Duplicate: ', 'Deliver: ', 'Drop: ', 'Crash: m2']
    for (const [made, name] of [...moves, 'Restart: m2'].entries()) {
      const button = frame.getByRole('button', { name }).first()
      await button.evaluate((element) => element.scrollIntoView({ block: 'center' }))
      const box = (await button.boundingBox()) ?? assert.fail(name)
      const [x, y] = [box.x + box.width / 2, box.y + box.height / 2]
      await page.mouse.click(x, y)
      await says(frame, `Step ${made + 1}.`)
      const below = await page.evaluate(`{
        const frame = document.querySelector('iframe.playground')
        const { left, top } = frame.getBoundingClientRect()
        frame.contentDocument.elementFromPoint(${x} - left, ${y} - top).closest('button')?.ariaLabel
      }`)
      assert.equal(below, undefined, name)
    }
    await press(frame, 'Start over')
    await says(frame, 'You are the network')
    await frame.getByRole('button', { name: 'Call enter: m1' }).dblclick()
    await says(frame, 'Step 1.')
    // Requests take turns, so a second move would come before this one.
    await press(frame, 'Call enter: m2')
    await page.waitForURL(/c2\.0/)
    assert.match(page.url(), /moves=c1\.0-c2\.0$/)
  })
}

test('on a phone, the verdict is on the screen when a claim breaks, and while the page scrolls', async (context) => {
  const { page } = await open(context, '06-election.html', devices['phone'])
  const frame = page.locator('iframe.playground').last().contentFrame()
  await settled(page)
  for (const made of [1, 2]) {
    const button = frame.locator('.members button.work').first()
    await button.evaluate((element) => element.scrollIntoView({ block: 'start' }))
    await button.tap()
    await says(frame, `Step ${made}.`)
  }
  await says(frame, 'A claim is broken')
  for (const pixels of [0, 300]) {
    await page.evaluate(`scrollBy(0, ${pixels})`)
    await page.waitForFunction(`{
      const frame = [...document.querySelectorAll('iframe.playground')].at(-1)
      const { top, bottom } = frame.contentDocument.querySelector('.verdict').getBoundingClientRect()
      const offset = frame.getBoundingClientRect().top
      offset + top >= document.querySelector('header').offsetHeight && offset + bottom <= innerHeight
    }`)
  }
})

async function open(
  context: TestContext,
  path: string,
  options?: BrowserContextOptions,
): Promise<{ readonly page: Page; readonly frame: FrameLocator }> {
  const page = await newPage(browser, options)
  context.after(() => page.context().close())
  // A busy machine must not look like a loop, so the time limits are off until a test wants one.
  await page.addInitScript(`if (location.pathname.includes('/playground/')) {
    const set = setTimeout
    window.setTimeout = (call, ms) => set(call, ms >= 5000 && !top.hasTimeLimits ? 600000 : ms)
  }`)
  await page.goto(`${address}course/${path}`)
  return { page, frame: page.locator('iframe.playground').first().contentFrame() }
}

async function settledSite(page: Page): Promise<void> {
  await page.waitForFunction(`Boolean(document.querySelector('#app').__vue_app__)`)
}

/** Waits until the page has started and each playground has its height, so that no button moves under a click. */
async function settled(page: Page): Promise<void> {
  await page.waitForFunction(`document.querySelector('#app').__vue_app__ &&
    [...document.querySelectorAll('iframe.playground')].every(({ contentDocument: inner, offsetHeight }) =>
      inner.querySelector('.members') && inner.body.firstElementChild.offsetHeight === offsetHeight)`)
}

function press(frame: FrameLocator, name: string): Promise<void> {
  return frame.getByRole('button', { name, exact: true, disabled: false }).press('Enter')
}

function says(frame: FrameLocator, text: string): Promise<void> {
  return frame.locator('.verdict', { hasText: text }).waitFor()
}

function graded(frame: FrameLocator, text: string | RegExp): Promise<void> {
  return frame.locator('.grade', { hasText: text }).waitFor()
}

function holds(frame: FrameLocator, text: string): Promise<void> {
  return frame.locator('.cm-content', { hasText: text }).waitFor()
}

async function type(frame: FrameLocator, code: string): Promise<void> {
  await frame.locator('.cm-content').press('ControlOrMeta+a')
  await frame.locator('.cm-content').page().keyboard.insertText(code)
  await holds(frame, code.slice(-10))
}

async function run(frame: FrameLocator, code: string): Promise<void> {
  await type(frame, code)
  await press(frame, 'Run this code')
}

async function replayed(page: Page, frame: FrameLocator): Promise<string> {
  const [download] = await Promise.all([page.waitForEvent('download'), press(frame, 'Save the schedule')])
  const command = [join(root, 'src', 'cli', 'main.ts'), 'simulate', '--replay', await download.path()]
  const { stdout, stderr } = spawnSync(process.execPath, command, { encoding: 'utf8', env: { NO_COLOR: '1' } })
  return stdout + stderr
}

async function assertAccessible(page: Page): Promise<void> {
  for (const frame of [page.mainFrame(), ...page.mainFrame().childFrames()]) {
    await frame.evaluate(`${axe.source};0`)
    await frame.waitForFunction('document.documentElement.scrollWidth <= innerWidth')
  }
  await page.evaluate('scrollTo(0, 0)')
  await page.waitForFunction('document.getAnimations().every(({ playState }) => playState !== "running")')
  // Axe would skip a frame that is slow to answer.
  const options = JSON.stringify({ resultTypes: ['violations'], pingWaitTime: waitMsMax, frameWaitTime: 4 * waitMsMax })
  const findings = await page.evaluate(`axe.run(${options}).then(({ violations }) =>
    violations.flatMap(({ id, nodes }) => nodes.slice(0, 4).map((node) => [id, node.target, node.failureSummary].join(' '))))`)
  assert.deepEqual(findings, [])
  assertQuiet(page)
}
