/** What `cardumen new` writes from a clone, and what it refuses. `test/package/tutorials.test.ts` installs and runs such a project. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, it } from 'node:test'
import { temporaryFolder } from '../../../test/support/temporary-folder.ts'
import { createProject } from './create-project.ts'

describe('a new project', () => {
  it('is named after its folder, and links to the clone that made it', () => {
    using parent = temporaryFolder()
    const folder = createProject(join(parent.path, 'My Projects', 'my-app'))
    const { name, dependencies } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as {
      name: string
      dependencies: { cardumen: string }
    }
    assert.equal(name, 'my-app')
    assert.equal(resolve(dependencies.cardumen.replace('file:', '')), resolve(import.meta.dirname, '../../..'))
    for (const file of ['.gitignore', 'orders.ts', 'orders.test.ts']) assert.ok(readdirSync(folder).includes(file))
    for (const file of ['AGENTS.md', 'README.md'])
      for (const page of readFileSync(join(folder, file), 'utf8').match(/docs\/\S+\.md/g) ?? ['no page'])
        assert.ok(existsSync(resolve(import.meta.dirname, '../../..', page)), page)
  })

  it('of the template "agent" has its page and depends on the SDK, without the lockfile of the example', () => {
    using parent = temporaryFolder()
    const folder = createProject(join(parent.path, 'chat'), 'agent')
    assert.match(readFileSync(join(folder, 'package.json'), 'utf8'), /"name": "chat"[^]*"cardumen":[^]*"ai":/)
    const files = ['page.html', 'page.tsx', '.gitignore', 'orders.ts', 'package-lock.json']
    assert.deepEqual(
      files.filter((file) => existsSync(join(folder, file))),
      files.slice(0, 3),
    )
  })

  it('installs the compiler that we test with, and checks its types in its test', () => {
    using parent = temporaryFolder()
    const manifestIn = (folder: string) =>
      JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as {
        scripts: { test: string }
        devDependencies: { typescript?: string }
      }
    const ours = manifestIn(resolve(import.meta.dirname, '../../..')).devDependencies.typescript ?? assert.fail()
    for (const template of ['workflow', 'agent'] as const) {
      const { scripts, devDependencies } = manifestIn(createProject(join(parent.path, template), template))
      assert.equal(devDependencies.typescript?.replace('^', ''), ours.replace('^', ''))
      assert.match(scripts.test, /^tsc && node --test/)
    }
  })

  it('goes into an empty repository, but never beside or over other files', () => {
    using parent = temporaryFolder()
    const folder = join(parent.path, 'app')
    mkdirSync(join(folder, '.git'), { recursive: true })
    createProject(folder)
    writeFileSync(join(folder, 'main.ts'), 'mine')
    assert.throws(() => createProject(folder), { code: 'option-invalid', message: /is not empty/ })
    assert.throws(() => createProject(join(folder, 'main.ts')), { code: 'option-invalid', message: /is a file/ })
    assert.equal(readFileSync(join(folder, 'main.ts'), 'utf8'), 'mine')
  })

  it('is refused, with nothing written, if npm or Windows would refuse its name', () => {
    using parent = temporaryFolder()
    const names = ['My App', 'año', '.app', '_app', 'app.', 'a:b', 'node_modules', 'cardumen', 'con', 'lpt1.x']
    for (const name of [...names, 'a'.repeat(215)])
      assert.throws(() => createProject(join(parent.path, 'below', name)), { message: /not a valid name/ }, name)
    assert.throws(() => createProject(''), { code: 'option-invalid' })
    assert.deepEqual(readdirSync(parent.path), [])
  })
})
