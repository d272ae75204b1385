/** What a program loads without an SDK, and what it has exported when it has closed its system. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { collectorUrl, pathsOf, spansIn } from './fixtures/collected.ts'

const env = { NODE: process.execPath, PROGRAM: fileURLToPath(new URL('fixtures/short-program.ts', import.meta.url)) }

describe('a short program', () => {
  it('loads nothing of OpenTelemetry unless a provider is registered', async () => {
    await using sandbox = new Sandbox()
    const { stdout, stderr } = await sandbox.shell('"$NODE" "$PROGRAM"', { env })
    assert.equal(stdout, '[]\n', stderr)
  })

  it('has exported the batched spans of its member and its threads when it has closed its system', async () => {
    await using sandbox = new Sandbox()
    const file = join(sandbox.folder, 'spans.jsonl')
    const { stdout, stderr } = await sandbox.shell('"$NODE" --import "$COLLECTOR" "$PROGRAM"', {
      env: { ...env, COLLECTOR: collectorUrl, SPANS_FILE: file, SPANS_BATCHED: '1' },
    })
    assert.match(stdout, /open-telemetry-tracer/, stderr)
    assert.deepEqual(pathsOf(spansIn(file)), [
      'client bell/ring',
      'client bell/ring > server bell/ring',
      'client jobs/add',
      'client jobs/add > server jobs/add',
    ])
  })
})
