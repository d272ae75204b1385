/** The entry point of the `cardumen-sh` command. Like `main.ts`, it turns on the compile cache before it loads the rest. */
import { enableCompileCache } from 'node:module'
import process from 'node:process'
import { compileCacheFolder } from '../os/compile-cache.ts'
import { nodeRefusal } from '../os/node-version.ts'

const refusal = nodeRefusal()
if (refusal !== undefined) {
  process.stderr.write(`${refusal}\n`)
  process.exit(1)
}
process.env['NODE_COMPILE_CACHE'] ??= compileCacheFolder()
enableCompileCache(process.env['NODE_COMPILE_CACHE'])
const { runRecipe } = await import('./compute/recipe-shell.ts')
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => process.exit(1))
process.exit(await runRecipe(process.argv.slice(2)))
