/** `cardumen learn` and `cardumen grade`, as a student and a teacher use them, in a folder without a package.json. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { after, describe, it } from 'node:test'
import type { GradedFile } from '../../src/cli/lab/grade-reports.ts'
import { runCommand } from '../cli/fixtures/command-runner.ts'
import { furtherVariant, slow } from '../support/effort.ts'

const main = join(import.meta.dirname, '../../src/cli/main.ts')
const folder = mkdtempSync(join(tmpdir(), 'cardumen course '))
after(() => rmSync(folder, { recursive: true }))

interface Ended {
  readonly code: number | null
  readonly text: string
  readonly notes: string
}

function environmentIn(locale: string): NodeJS.ProcessEnv {
  const { FORCE_COLOR: _, ...own } = process.env
  return { ...own, LC_ALL: locale, NO_COLOR: '1' }
}

function cardumen(args: readonly string[], locale = 'C', program = main): Ended {
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, ...args], {
    cwd: folder,
    env: environmentIn(locale),
    encoding: 'utf8',
  })
  return { code: status, text: stdout || stderr, notes: stderr }
}

function handIn(file: string, text: string): void {
  mkdirSync(dirname(join(folder, file)), { recursive: true })
  writeFileSync(join(folder, file), text)
}

function solution(path: string): string {
  return readFileSync(join(import.meta.dirname, 'solutions', path), 'utf8')
}

function graded(...args: readonly string[]): Map<string, GradedFile | undefined> {
  const { students } = JSON.parse(cardumen(['grade', ...args, '--json']).text) as {
    students: { name: string; files: GradedFile[] }[]
  }
  return new Map(students.map(({ name, files }) => [name, files[0]]))
}

function replayOf(file: GradedFile | undefined): string[] {
  const command = file?.checks.find(({ replay }) => replay !== undefined)?.replay ?? ''
  return command.replaceAll("'", '').split(' ').slice(2)
}

describe('a student', () => {
  it('starts an exercise once, and is told in Spanish what can happen next', async () => {
    const run = (args: readonly string[], locale = 'C') =>
      runCommand({ args, env: environmentIn(locale), workingFolder: folder, input: '' })
    assert.equal((await run(['learn', 'start', 'break-lock'], 'es_MX.UTF-8')).code, 0)
    handIn('break-lock.txt', `\uFEFF${readFileSync(join(folder, 'break-lock.txt'), 'utf8')}llama m1\r\nentrega m2\r\n`)
    assert.equal((await run(['learn', 'start', 'break-lock'])).code, 2)
    const { code, stdout } = await run(['grade', 'break-lock.txt'], 'es_MX.UTF-8')
    assert.equal(code, 1)
    assert.match(stdout, /El paso 2 no puede ocurrir: entrega m2\.[^]*entrega m1 m3 READ/)
  })

  it('earns nothing with members that share a variable of the module', furtherVariant, () => {
    handIn(
      'write-store.js',
      `let text
      export default {
        initial: () => ({ first: (text = 'empty') }),
        step(state, { call }, context, effects) {
          if (call?.kind === 'write') text = call.text
          if (call) effects.outcome(call.kind === 'read' ? { kind: 'text', text } : { kind: 'written' })
        },
      }`,
    )
    assert.match(
      cardumen(['grade', 'write-store.js']).text,
      /^write-store\.js +0\/18\n[^]*a variable outside its state/,
    )
  })

  it('is told what to write instead of an enum, by the grader and by the lab', slow, () => {
    handIn('enum/write-store.ts', '\nenum Kind { Read }')
    assert.match(cardumen(['grade', 'enum/write-store.ts']).text, /line 2: Node cannot run this TypeScript/)
    assert.match(cardumen(['lab', 'enum/write-store.ts']).text, /Write an object instead of an enum/)
  })

  it('reads in Spanish which claim broke, with a replay that is named after it', slow, () => {
    cardumen(['learn', 'start', 'write-exclusion'])
    const { text } = cardumen(['grade', 'write-exclusion.ts'], 'es_MX.UTF-8')
    assert.match(
      text,
      /nunca llega una respuesta para m1.*\n(?:.* recibe la llamada enter\n)+.*no-faults\.progress\.trace\.jsonl/,
    )
  })

  it('tells a failed condition from a passed one without colour', furtherVariant, () => {
    handIn('repair-election.ts', solution('repair-election/right.ts').replace('200', '120'))
    assert.match(cardumen(['grade', 'repair-election.ts']).text, /^✖ +0\/0 +crashes\/highest-leads$/m)
    handIn('repair-election.ts', solution('repair-election/right.ts'))
    assert.match(cardumen(['grade', 'repair-election.ts']).text, /^✔ +0\/0 +crashes\/highest-leads$/m)
  })

  it('repeats the run of a seed in a project that npm init has made CommonJS', furtherVariant, () => {
    handIn('project/package.json', '{ "type": "commonjs" }')
    const machine = 'export default { initial: () => ({}), idle() {}, step() { this.idle() } } as Solution'
    handIn('project/write-store.ts', `import { Solution } from 'cardumen/lab'\n${machine}`)
    const replay = replayOf(graded('project').get('project'))
    assert.match(cardumen(replay.slice(0, -1)).text, /seed 1:[^]*broken +progress[^]*the same run as the saved one/)
  })

  it('hands in a saved schedule', slow, () => {
    cardumen([
      'lab',
      'lamport-mutex',
      '--members',
      '2',
      '--break',
      'unordered-links',
      '--save',
      'break-exclusion.jsonl',
    ])
    assert.equal(cardumen(['grade', 'break-exclusion.jsonl']).code, 0)
  })
})

describe('a teacher', slow, () => {
  it('gets names as text in every format', () => {
    handIn("names/=1+1 & 'b'/predict-hops.txt", solution('predict-hops/right.txt'))
    handIn('names/absent/.keep', '')
    handIn('names/c/a;=1.txt', '')
    handIn('names/c/break-lock.txt', '\u001B[31m<b>')
    const reportAs = (format: string): string => cardumen(['grade', 'names', '--format', format]).text
    assert.deepEqual(reportAs('csv').trimEnd().split('\n'), [
      'student,total,break-lock,predict-hops,maximum,remark',
      `"'=1+1 & 'b'",6,,6,16,""`,
      '"absent",0,,,16,"Nothing handed in."',
      `"c",0,0,,16,"Not graded, as a link or because the name or extension fits no exercise: a;'=1.txt."`,
    ])
    assert.match(reportAs('junit'), /classname="=1\+1 &amp; [^]*&lt;b&gt;/)
    assert.ok(!reportAs('text').includes('\u001B'))
  })

  it('gets accents that a spreadsheet reads, and no number for what cannot be graded', () => {
    handIn('odd/Iñaki/predict_hops.txt', solution('predict-hops/right.txt'))
    handIn('odd/eva/predict-hops.txt', '{\\rtf1 a = 1}')
    const { code, text, notes } = cardumen(['grade', 'odd', '--format', 'csv'])
    assert.match(
      text,
      /^\uFEFFstudent.*\n"Iñaki",6,6,6,"Taken as .*\n"eva",not graded,not graded,6,".*not plain text.*\n$/,
    )
    assert.deepEqual([code, notes], [2, 'Iñaki: Taken as predict-hops: predict_hops.txt.\n'])
    assert.match(cardumen(['grade', 'odd/eva']).text, /hops\.txt +not graded\n +It is not plain text/)
    assert.match(cardumen(['grade', 'odd/eva', '--format', 'junit']).text, /<error message="It is not plain/)
  })

  it('grades with a copy of Cardumen whose node_modules is a link', furtherVariant, () => {
    const [root, copy] = [join(main, '../../..'), join(folder, 'linked')]
    for (const name of ['src', 'package.json']) cpSync(join(root, name), join(copy, name), { recursive: true })
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'), 'junction')
    handIn('linked/write-store.ts', 'export default 1')
    assert.match(
      cardumen(['grade', 'linked/write-store.ts'], 'C', join(copy, 'src/cli/main.ts')).text,
      /default export/,
    )
  })

  it('grades a class in which each broken solution loses only its own points', () => {
    const machine = (step: string): string => `export default { initial: () => ({}), step() { ${step} } }`
    const broken: Record<string, readonly [source: string, why: RegExp]> = {
      loops: [machine('for (;;);'), /does not return/],
      loads: ['for (;;) console.log("more")\nexport {}', /does not return/],
      throws: [machine('throw new Error("no")'), /throws Error: no/],
      exits: [machine('process.exit(0)'), /process\.exit/],
      mistyped: ['type A = 1\n\nconst = 3', /^The file cannot be loaded, at line 3: SyntaxError/],
      commonjs: ['export {}\nmodule.exports = {}', /^The file cannot be loaded, at line 2: ReferenceError/],
      awaits: ['await 1', /cannot use "await"$/],
      draws: [`const id = Math.random()\n${machine('')}`, /the module uses Math\.random/],
      imports: ["export { ricartAgrawala as default } from 'cardumen/lab'", /import type/],
    }
    for (const [name, [source]] of Object.entries(broken)) handIn(`class/${name}/write-exclusion.ts`, source)
    // A variable that changes no run is harmless, and so is printing.
    const counting = solution('write-exclusion/right.ts').replace('const alive', 'console.log(steps++)\n$&')
    handIn('class/right/Write-Exclusion.TS', `\uFEFFlet steps = 0\n${counting}`.replaceAll('\n', '\r\n'))
    handIn('class/eats/write-exclusion.ts', machine('for (const all = []; ; ) all.push(new Array(1e6).fill(1))'))
    const grades = graded('class')
    assert.partialDeepStrictEqual(grades.get('eats'), { points: null, notGraded: 'The solution uses too much memory.' })
    for (const [name, [, why]] of Object.entries(broken)) {
      assert.equal(grades.get(name)?.points, 0, name)
      assert.match(grades.get(name)?.checks[0]?.why ?? '', why)
    }
    assert.equal(grades.get('right')?.points, 20)
    const replay = replayOf(grades.get('throws'))
    assert.match(cardumen(replay).text, /broken .*throws Error: no/)
    assert.match(cardumen(replay.slice(0, -1)).text, /broken .*throws Error: no/)
  })
})
