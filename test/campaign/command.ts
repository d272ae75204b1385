/** Runs `npm run campaign` for a test. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const script = fileURLToPath(new URL('./main.ts', import.meta.url))

export function campaign(list: readonly string[], signal: AbortSignal): Promise<{ code: unknown; output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [script, ...list], { signal }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, output: stderr + stdout }),
    )
  })
}
