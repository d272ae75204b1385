/** A module has one name and one version, wherever its release lies and however it was installed. */
import assert from 'node:assert/strict'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { dirname, join } from 'node:path'
import { describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { ProjectFiles } from './project-files.ts'

const copyOf = (name: string): string => `node_modules/.pnpm/@shop+${name}@file+packages+${name}/node_modules/@shop`
const packagesIn = (flows: string, rates: string, lineEnd = '\n'): Record<string, string> => ({
  [`${flows}/flows/package.json`]: '{ "name": "@shop/flows" }',
  [`${flows}/flows/src/package.json`]: '{ "type": "module" }',
  [`${flows}/flows/src/order.js`]: `import './steps.js'${lineEnd}import '@shop/rates'`,
  [`${flows}/flows/src/steps.js`]: '1',
  [`${rates}/rates/package.json`]: '{ "name": "@shop/rates", "exports": "./index.js" }',
  [`${rates}/rates/index.js`]: '2',
})
const name = 'package:@shop/flows/src/order.js'

function disk() {
  const temporary = temporaryFolder()
  const at = (path: string): string => join(realpathSync(temporary.path), path)
  const made = (path: string): string => (mkdirSync(dirname(at(path)), { recursive: true }), at(path))
  const write = (files: Record<string, string>): void =>
    Object.entries(files).forEach(([path, text]) => writeFileSync(made(path), text))
  write({
    'npm/package.json': '{ "workspaces": ["apps/*", "packages/*"] }',
    'npm/apps/api/package.json': '{ "name": "api" }',
    ...packagesIn('npm/packages', 'npm/packages'),
    'pnpm/pnpm-workspace.yaml': "packages:\r\n  # ours\r\n  - 'packages/**'\r\ncatalog:\r\n  zod: 4\r\n",
    'pnpm/apps/api/package.json': '{ "name": "api" }',
    ...packagesIn('pnpm/packages', 'pnpm/packages', '\r\n'),
    'out/package.json': '{ "name": "api" }',
    ...packagesIn(`out/${copyOf('flows')}`, `out/${copyOf('rates')}`),
  })
  for (const [link, target] of [
    ['npm/node_modules/@shop/flows', 'npm/packages/flows'],
    ['npm/node_modules/@shop/rates', 'npm/packages/rates'],
    ['pnpm/packages/flows/node_modules/@shop/rates', 'pnpm/packages/rates'],
    ['out/node_modules/@shop/flows', `out/${copyOf('flows')}/flows`],
    [`out/${copyOf('flows')}/rates`, `out/${copyOf('rates')}/rates`],
  ] as const)
    symlinkSync(at(target), made(link), 'junction')
  const urlOf = (path: string): string => pathToFileURL(at(path)).href
  return { at, write, urlOf, [Symbol.dispose]: () => temporary[Symbol.dispose]() }
}

describe('a module of a workspace', () => {
  it('has the same name and version in every layout, and is found by that name', () => {
    using files = disk()
    const digests = [
      ['npm/apps/api', 'npm/packages/flows'],
      ['npm', 'npm/node_modules/@shop/flows'],
      ['pnpm/apps/api', 'pnpm/packages/flows'],
      ['out', `out/${copyOf('flows')}/flows`],
    ].flatMap(([folder = '', flows]) => {
      const project = new ProjectFiles(files.at(folder))
      const url = files.urlOf(`${flows}/src/order.js`)
      assert.deepEqual(project.packages.identityOf(url), { location: undefined, name })
      return [url, project.packages.urlOf(name) ?? ''].map((each) => project.versionOf(each).loadedDigest)
    })
    assert.equal(new Set(digests).size, 1)
    files.write({ [`out/${copyOf('rates')}/rates/index.js`]: '3' })
    const edited = new ProjectFiles(files.at('out')).versionOf(files.urlOf('out/node_modules/@shop/flows/src/order.js'))
    assert.notEqual(edited.loadedDigest, digests[0])
  })

  it('takes the place of the same module in a folder that is gone, and of no other', () => {
    using files = disk()
    const { packages } = new ProjectFiles(files.at('npm/apps/api'))
    const successorOf = (path: string): string | undefined => {
      const url = packages.successorOf({ url: `file:///gone/${path}`, host: undefined, digest: 'other' }, [])
      return url && packages.identityOf(url).name
    }
    assert.equal(successorOf('packages/flows/src/order.js'), name)
    assert.equal(successorOf(`${copyOf('flows')}/flows/src/order.js`), name)
    assert.equal(successorOf('packages/billing/src/order.js'), undefined)
  })
})

describe('a module of the program', () => {
  it('has the same path from any working folder', () => {
    using files = disk()
    files.write({ 'app/package.json': '{}', 'app/dist/main.js': '' })
    for (const folder of ['app', '.', 'out']) {
      const { packages } = new ProjectFiles(files.at(folder), undefined, files.at('app/dist/main.js'))
      assert.equal(packages.identityOf(files.urlOf('app/dist/flows.js')).location, './dist/flows.js')
    }
  })

  it('has another version after an edit behind an alias or a pattern, but not after one beside them', () => {
    using files = disk()
    const source = "import '@/steps.js'\nawait import(`./kinds/${kind}.js`)"
    files.write({ 'app/flows.js': source, 'app/steps.js': '1', 'app/kinds/a.js': '1' })
    const hooks = registerHooks({
      resolve: (specifier, context, next) => next(specifier.replace(/^@\//, `${files.urlOf('app')}/`), context),
    })
    const digests = ['other.js', 'kinds/a.txt', 'steps.js', 'kinds/a.js'].map((edited) => {
      files.write({ [`app/${edited}`]: '2' })
      return new ProjectFiles(files.at('app')).versionOf(files.urlOf('app/flows.js')).loadedDigest
    })
    hooks.deregister()
    assert.deepEqual(
      digests.map((digest) => digests.indexOf(digest)),
      [0, 0, 2, 3],
    )
  })
})
