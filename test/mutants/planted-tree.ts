/**
 * A copy of the tree in which bugs are planted, one at a time. Scenarios and tests run on it in separate processes.
 *
 * Only the files that they need are copied; the packages of the checkout are linked. The checkout itself is never changed.
 */
import { spawn } from 'node:child_process'
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { type Ending, failedTestOf, type Finding, findingOf } from './finding.ts'
import { type Bug, type Mutant, type TestChoice, withMutant } from './mutant.ts'

/** A seed that takes this long hangs. The slowest ones take a few seconds. */
const seedMsMax = 90_000
const testMsMax = 300_000
const loadMsMax = 600_000
/** It halves the time to load the sources, which is most of a search. */
const hooks = 'scripts/test-hooks.mjs'
const outputCharactersMax = 1_000_000

export class PlantedTree implements Disposable {
  readonly #folder: string
  readonly #signal: AbortSignal

  /** @param signal - ends the running scenario. */
  constructor(root: string, signal: AbortSignal) {
    this.#signal = signal
    this.#folder = temporaryFolder().path
    for (const part of ['src', 'test', 'scripts', 'examples', 'package.json'])
      cpSync(join(root, part), join(this.#folder, part), {
        recursive: true,
        filter: (path) => basename(path) !== 'node_modules',
      })
    symlinkSync(join(root, 'node_modules'), join(this.#folder, 'node_modules'), 'junction')
  }

  /** Runs the seeds with a planted bug, or without one. @throws Error if the change cannot be applied, or the code not loaded. */
  async search(
    mutant: Mutant | undefined,
    scenario: string,
    first: number,
    last: number,
  ): Promise<Finding | undefined> {
    using _ = mutant && this.#plant(mutant)
    const list = ['test/mutants/search-process.ts', scenario, String(first), String(last)]
    return findingOf(await ended(list, this.#folder, this.#signal, seedMsMax))
  }

  /** Resolves to the name of the first test that fails. @throws Error like `search`, and if the tests are skipped. */
  async test(bug: Bug | undefined, { file, title }: TestChoice): Promise<string | undefined> {
    using _ = bug && this.#plant(bug)
    const selection = title === undefined ? [] : [`--test-name-pattern=${RegExp.escape(title)}`]
    const list = ['--test-reporter=tap', ...selection, file]
    const effort = { THOROUGH: '', SLOW: title === undefined ? '' : '1' }
    return failedTestOf(await ended(list, this.#folder, this.#signal, testMsMax, effort))
  }

  #plant(bug: Bug): Disposable {
    const path = join(this.#folder, bug.file)
    const source = readFileSync(path, 'utf8')
    writeFileSync(path, withMutant(source, bug))
    return { [Symbol.dispose]: () => writeFileSync(path, source) }
  }

  [Symbol.dispose](): void {
    rmSync(this.#folder, { recursive: true, force: true })
  }
}

/** Absolute, since a forked process inherits the option and may work in another folder. */
function importOf(folder: string, path: string): string {
  return `--import=${pathToFileURL(join(folder, path)).href}`
}

function ended(
  list: readonly string[],
  folder: string,
  signal: AbortSignal,
  silenceMsMax: number,
  variables: NodeJS.ProcessEnv = {},
): Promise<Ending> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, ['--max-old-space-size=1024', importOf(folder, hooks), ...list], {
      ...{ cwd: folder, stdio: ['ignore', 'pipe', 'pipe'], signal, killSignal: 'SIGKILL' },
      // Node checks each entry against the text of its module, so a planted file is compiled again.
      env: { ...process.env, ...variables, NODE_COMPILE_CACHE: join(folder, 'compile-cache') },
    })
    let output = ''
    let errors = ''
    let deadline = setTimeout(() => child.kill('SIGKILL'), loadMsMax)
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      clearTimeout(deadline)
      deadline = setTimeout(() => child.kill('SIGKILL'), silenceMsMax)
      if (output.length < outputCharactersMax) output += chunk
    })
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      if (errors.length < outputCharactersMax) errors += chunk
    })
    child.once('error', reject)
    child.once('close', (code, endedBy) => {
      clearTimeout(deadline)
      resolve({ output, errors, code, isHung: endedBy === 'SIGKILL' })
    })
  })
}
