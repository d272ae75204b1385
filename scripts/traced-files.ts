/**
 * Names the files where threads and processes start, so that file tracers copy them.
 *
 * Next.js, Nitro and Vercel deploy only the files that they find by reading the code, and `siblingModule` computes its URLs.
 * Each output that calls it therefore ends with a function that has those URLs as literals. Nothing calls the function.
 */
import { posix, relative, sep } from 'node:path'
import type { Plugin } from 'rolldown'
import { Visitor } from 'rolldown/utils'

/** It must follow the minifier, which would remove the function. */
export function tracedFiles(sourceFolder: string): Plugin {
  /** For each module, the output files that it starts. */
  const started = new Map<string, string[]>()
  return {
    name: 'traced-files',
    transform: {
      filter: { code: 'siblingModule(' },
      handler(code, id) {
        const folder = posix.dirname(relative(sourceFolder, id).replaceAll(sep, '/'))
        const files: string[] = []
        new Visitor({
          CallExpression: ({ callee, arguments: [, name] }) => {
            if (callee.type !== 'Identifier' || callee.name !== 'siblingModule') return
            if (name?.type === 'Literal') files.push(posix.join(folder, `${String(name.value)}.js`))
            else this.error('Give siblingModule a literal name, so that file tracers can find the file.')
          },
        }).visit(this.parse(code, { lang: 'ts' }))
        started.set(id, files)
      },
    },
    generateBundle(_, outputs) {
      for (const output of Object.values(outputs)) {
        if (output.type !== 'chunk') continue
        const files = output.moduleIds.flatMap((id) => started.get(id) ?? [])
        const missing = files.find((file) => !(file in outputs))
        if (missing !== undefined) this.error(`${output.fileName} starts ${missing}, which the package does not have.`)
        const folder = posix.dirname(output.fileName)
        const urls = files.map((file) => `new URL('./${posix.relative(folder, file)}', import.meta.url)`)
        if (urls.length > 0) output.code += forTracers(urls)
      }
    },
  }
}

/** Code that names files by these expressions, without evaluating them. */
export function forTracers(expressions: readonly string[]): string {
  return `\nfunction filesForTracers() { return [${expressions.join(', ')}] }\n`
}
