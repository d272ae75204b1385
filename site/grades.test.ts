/** The built site gives the grades of `cardumen grade`, in Chromium and in Firefox. `build.ts` runs this with `--check`. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { after, test, type TestContext } from 'node:test'
import { root } from '../scripts/tools.ts'
import type { GradedFile } from '../src/cli/lab/grade-reports.ts'
import type { Exercise, Language } from '../src/lab/course/exercise.ts'
import { exercises } from '../src/lab/course/exercises.ts'
import { fileNameOf } from '../src/lab/course/skeleton.ts'
import { launchBrowser, newPage } from '../test/console/fixtures/browser.ts'
import { sheetOf } from './exercise-pages.ts'
import { openFirefox, type Tab, withFirefox } from './firefox.ts'
import { serve } from './serve.ts'

interface Case {
  readonly exercise: Exercise
  readonly title: string
  readonly text: string
  readonly language: Language
  /** Each parser words its errors in its own way. */
  readonly hasOwnWords?: boolean
}

const { server, address } = await serve(join(root, 'build', 'site'), process.env['SITE_BASE'] ?? '/', 0)
const scratch = mkdtempSync(join(tmpdir(), 'cardumen-grades-'))
after(() => {
  server.close()
  rmSync(scratch, { recursive: true })
})

const cases = exercises.flatMap((exercise): Case[] => {
  const folder = join(root, 'test', 'course', 'solutions', exercise.name)
  const read = (start: string): string | undefined => {
    const file = readdirSync(folder).find((name) => name.startsWith(start))
    return file && readFileSync(join(folder, file), 'utf8')
  }
  const right: Case = { exercise, title: 'right', text: read('right.') ?? assert.fail(exercise.name), language: 'en' }
  const wrong: Case = {
    exercise,
    title: 'wrong',
    text: read('wrong') ?? sheetOf(exercise, 'es').skeleton,
    language: 'es',
  }
  // A machine takes seconds to grade, and a wrong one has more to compare.
  if (exercise.name !== 'repair-exclusion') return 'levels' in exercise ? [wrong] : [right, wrong]
  const machine = (step: string): string =>
    `let count = 0\nexport default { initial: () => ({}),\nstep(state, input, context) {\n${step} } }`
  const steps = [
    'for (;;);',
    'Math.random()',
    'state.count = count++',
    'context.members.pop()',
    'throw new Error("no")',
  ]
  const unusual = `import { Claim } from 'cardumen/lab'
    interface Shared {}\nexport { Shared }
    class Holder { private held = [] as Claim[] }`
  return [
    right,
    wrong,
    ...steps.map((title) => ({ ...wrong, title, text: machine(title) })),
    { ...right, title: 'unusual TypeScript', text: `${unusual}\n${right.text}` },
    { ...wrong, title: 'an enum', text: `\nenum Kind { one }\n${right.text}` },
    { ...wrong, title: 'a syntax error', text: machine('('), hasOwnWords: true },
  ]
})
const reports = new Map<Case, Promise<GradedFile | undefined>>()

test('Chromium gives the grades of the command', async (context) => {
  const browser = await launchBrowser()
  context.after(() => browser.close())
  await compare(context, await newPage(browser), cases)
})

test('Firefox gives the grades of the command, keeps work, and plays a lesson', withFirefox, async (context) => {
  const tab = await openFirefox(context.signal)
  context.after(() => tab.close())
  // This lesson has all four kinds of exercise.
  await compare(
    context,
    tab,
    cases.filter(({ exercise }) => exercise.lesson === 5),
  )
  await inFrame(tab, 'exercises/predict-hops.html', `await type('a = 42')`)
  assert.equal(
    await inFrame(tab, 'exercises/predict-hops.es.html', `return (await find('.cm-content')).textContent`),
    'a = 42',
  )
  await inFrame(
    tab,
    '01-threads.html',
    `await find('.members')
    await click('button', 'Edit the code')
    await click('button', 'Run this code')
    await find('.verdict', 'Your code is running')
    await click('button', 'Find the bug')
    await find('.verdict', 'A claim is broken')`,
  )
})

async function compare(context: TestContext, tab: Tab, chosen: readonly Case[]): Promise<void> {
  for (const each of chosen) {
    const { exercise, title, text, language, hasOwnWords } = each
    await context.test(`${exercise.name}: ${title}`, async () => {
      if (!reports.has(each)) reports.set(each, gradeByCommand(each))
      const shown = await inFrame(
        tab,
        `exercises/${exercise.name}${language === 'es' ? '.es' : ''}.html`,
        `await type(${JSON.stringify(text)})
        await click('button.main')
        const checks = [...(await find('.checks')).querySelectorAll('li > div')]
        if (frame().querySelector('.checks button')) {
          await click('.checks button')
          await find('.space-time svg')
        }
        return checks.map((check) => [
          check.textContent.split(' ')[1] + ' ' + check.querySelector('code').textContent,
          check.parentNode.querySelector('p')?.textContent ?? '',
        ])`,
      )
      const { checks } = (await reports.get(each)) ?? assert.fail('The command gave no grade.')
      const given = checks.map(({ name, points, pointsMax, why = '' }) => [`${points}/${pointsMax} ${name}`, why])
      const compared = (rows: string[][]): unknown => (hasOwnWords ? rows.map(([points]) => points) : rows)
      assert.deepEqual(compared(shown as string[][]), compared(given))
    })
  }
}

async function gradeByCommand({ exercise, text, language }: Case): Promise<GradedFile | undefined> {
  const cwd = mkdtempSync(join(scratch, 'student-'))
  writeFileSync(join(cwd, fileNameOf(exercise)), text)
  const command = [join(root, 'src', 'cli', 'main.ts'), 'grade', fileNameOf(exercise), '--format', 'json']
  const json = await new Promise<string>((resolve) => {
    execFile(process.execPath, command, { cwd, env: { LANG: language } }, (_, stdout) => resolve(stdout))
  })
  return (JSON.parse(json) as { students: { files: GradedFile[] }[] }).students[0]?.files[0]
}

/** Opens a page of the course, and runs a script that works in its first frame. */
async function inFrame(tab: Tab, path: string, script: string): Promise<unknown> {
  await tab.goto(`${address}course/${path}`)
  const json = await tab.evaluate(`(async () => {
    const frame = () => document.querySelector('iframe.playground').contentDocument
    const find = async (selector, text = '') => {
      // A busy machine must not look like a loop.
      frame().defaultView.setTimeout = (call, ms) => setTimeout(call, ms >= 5000 ? 600000 : ms)
      frame().defaultView.clearTimeout = (timer) => clearTimeout(timer)
      for (let tries = 0; tries < 10000; tries++) {
        const found = [...frame().querySelectorAll(selector)].find((each) => each.textContent.includes(text))
        if (found) return found
        await new Promise((resolve) => setTimeout(resolve, 30))
      }
      throw new Error('No ' + selector + ' in: ' + frame().body.innerText)
    }
    const click = async (selector, text) => (await find(selector, text)).click()
    const type = async (text) => {
      const editor = await find('.cm-content')
      editor.dispatchEvent(new KeyboardEvent('keydown', { key: 'a', ctrlKey: true }))
      editor.dispatchEvent(Object.assign(new Event('paste'), { clipboardData: { getData: () => text } }))
    }
    ${script}
  })().then((result = null) => JSON.stringify(result))`)
  return JSON.parse(json)
}
