/** The folder in which a program works, for every pair of a submitter's folder and a host. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Project } from '../../platform/project.ts'
import { locationsOf, locationsOnHost } from './project-locations.ts'

/** @param names - the Node projects on its machine, by their folders. */
function startedIn(folder: string, names: Readonly<Record<string, string>> = {}): Project {
  const project: Partial<Project> = {
    folder,
    host: 'some',
    isHome: /^\/home\/\w+$/.test(folder),
    nameAt: (path) => names[path],
    locationOf: (path) => (`${path}/`.startsWith(`${folder}/`) ? `./${path.slice(folder.length + 1)}` : undefined),
    pathOf: (location) => folder + location.slice(1),
  }
  return project as Project
}

const thesis = startedIn('/app', { '/app': 'thesis' })
const hosts = [
  startedIn('/home/pool'),
  startedIn('/srv/copy', { '/srv/copy': 'thesis' }),
  startedIn('/app', { '/app': 'shop' }),
  startedIn('/srv/shop', { '/srv/shop': 'shop', '/app': 'thesis' }),
]

for (const [submitter, folder, expected] of [
  [thesis, '/app/runs', ['refused', '/srv/copy/runs', 'refused', '/app/runs']],
  [thesis, '/data', ['/data', '/data', '/data', '/data']],
  [startedIn('/data'), '/data', ['/data', '/data', '/data', '/data']],
  [startedIn('/home/ana'), '/home/ana', ['home', 'home', 'home', 'home']],
  [startedIn('/home/ana', { '/home/ana': 'ana' }), '/home/ana', ['home', 'home', 'home', 'home']],
  [startedIn('/home/ana'), '/home/ana/a', ['/home/ana/a', '/home/ana/a', '/home/ana/a', '/home/ana/a']],
] as const)
  it(`from ${submitter.folder}, ${folder} is ${[...new Set(expected)].join(' or ')}`, () => {
    const found = hosts.map((host) => {
      const { workingFolder = folder, isInHome, obstacle } = locationsOnHost(locationsOf(submitter, 'rm', folder), host)
      if (obstacle !== undefined) return 'refused'
      return isInHome === true ? 'home' : workingFolder
    })
    assert.deepEqual(found, expected)
  })

it('a program of an older row works where it was accepted', () => {
  assert.deepEqual(locationsOnHost({ workingFolder: './' }, hosts[0]), { isInHome: true })
  assert.equal(locationsOnHost({ workingFolder: './runs' }, hosts[2]).workingFolder, '/app/runs')
  assert.deepEqual(locationsOnHost({ workingFolder: './runs', namedIn: 'folder' }, hosts[2]), {})
})
