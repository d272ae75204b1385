/** Compiles and runs the programs that `snippet-extraction.ts` takes out of documents. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { root } from '../../scripts/tools.ts'
import { TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { type Snippet, writeSnippets } from './snippet-extraction.ts'

const timeoutMs = 240_000
const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')

/** Runs a program that `compile` has written to the folder. It must succeed, and print what its document says. */
export async function assertRuns(folder: string, snippet: Snippet): Promise<void> {
  await using database = snippet.usesPostgres ? await TestPostgres.start() : undefined
  using home = temporaryFolder()
  const env = { CARDUMEN_HOME: home.path, DATABASE_URL: database?.url, FORCE_COLOR: undefined }
  // Names outlive a program, which must run again all the same.
  const runs = snippet.code.includes('directory') ? 2 : 1
  for (let run = 1; run <= runs; run++) {
    const { code, output, printed } = await execute([join(folder, snippet.path)], env)
    assert.equal(code, 0, `run ${run}:\n${output}`)
    if (snippet.printed !== undefined) assert.equal(printed, snippet.printed)
  }
}

/** Programs are compiled against the declarations in build/, which may be older than the sources. */
export async function updateDeclarations(): Promise<void> {
  const { code, output } = await execute([compiler, '-b', 'src'], {})
  assert.equal(code, 0, output)
}

/** Writes the programs to the folder, and resolves to what the compiler has to say. */
export async function compile(target: string, all: readonly Snippet[]): Promise<string> {
  writeSnippets(target, root, all)
  const { output } = await execute([compiler, '-p', target, '--pretty', 'false'], {})
  return output
}

/** `output` has both streams, and `printed` only the standard output. */
function execute(
  list: readonly string[],
  extra: NodeJS.ProcessEnv,
): Promise<{ code: number | null; output: string; printed: string }> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined, ...extra }
    const child = spawn(process.execPath, list, {
      cwd: root,
      env,
      timeout: timeoutMs,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let output = ''
    let printed = ''
    child.stdout.on('data', (chunk: string) => (printed += chunk))
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => (output += chunk))
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => (output += chunk))
    child.once('error', reject)
    child.once('close', (code) => resolve({ code, output, printed }))
  })
}
