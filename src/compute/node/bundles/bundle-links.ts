/**
 * The links in an unpacked bundle.
 *
 * On Windows, ordinary users may not create symbolic links. There a folder is linked by a junction, and a module by one
 * that exports all of it again. A copy would not do: it would look for its imports in the wrong folder, and run twice.
 */
import { copyFile, mkdir, readFile, stat, symlink, writeFile } from 'node:fs/promises'
import { dirname, extname, join, relative, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { script } from '../../../os/workers/imported-files.ts'

export interface Links {
  /** @param finalTarget - where the target will be when the bundle's folder has been renamed. */
  within(path: string, target: string, finalTarget: string): Promise<void>
  toOwnFile(path: string, target: string): Promise<void>
  toOwnPackage(path: string, target: string): Promise<void>
}

const symbolicLinks: Links = {
  within: (path, target) => symlink(relative(dirname(path), target) || '.', path),
  toOwnFile: (path, target) => symlink(target, path),
  toOwnPackage: (path, target) => symlink(target, path),
}

export const windowsLinks: Links = {
  async within(path, target, finalTarget) {
    if ((await stat(target)).isDirectory()) return await symlink(finalTarget, path, 'junction')
    if (!script.test(target)) return await copyFile(target, path)
    const way = `./${relative(dirname(path), target).replaceAll(sep, '/')}`
    const isModule =
      extname(target).startsWith('.m') || /^[^\S\n\r]*(?:import|export)[\s{*]/m.test(await readFile(target, 'utf8'))
    if (isModule) await writeReexport(path, way.replace(/[%#?]/g, encodeURIComponent))
    else await writeFile(path, `module.exports = require(${JSON.stringify(way)})\n`)
  },
  toOwnFile: (path, target) => writeReexport(path, pathToFileURL(target).href),
  /** No junction, because Cardumen may be installed on a network drive, to which none can lead. */
  async toOwnPackage(path, target) {
    const manifest = JSON.parse(await readFile(join(target, 'package.json'), 'utf8')) as {
      readonly exports: Readonly<Record<string, { readonly default?: string }>>
    }
    const exports: Record<string, string> = { './package.json': './package.json' }
    await mkdir(path)
    for (const [name, { default: file }] of Object.entries(manifest.exports)) {
      if (file === undefined) continue
      exports[name] = `${name === '.' ? './index' : name}.js`
      await windowsLinks.toOwnFile(join(path, exports[name]), join(target, file))
    }
    await writeFile(join(path, 'package.json'), JSON.stringify({ ...manifest, exports }))
  },
}

export const hostLinks = process.platform === 'win32' ? windowsLinks : symbolicLinks

function writeReexport(path: string, specifier: string): Promise<void> {
  const from = JSON.stringify(specifier)
  return writeFile(path, `export * from ${from}\nimport * as all from ${from}\nexport default all.default\n`)
}
