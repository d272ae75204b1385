/** Which fields are hidden, in values and in texts that quote them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { HiddenFields } from './hidden-fields.ts'

const usual = new HiddenFields()

describe('hidden fields', () => {
  it('go by the end of a name, and take further names', () => {
    for (const name of ['password', 'ACCESS_TOKEN', 'x-api-key', 'clientSecret']) assert.ok(usual.has(name), name)
    for (const name of ['tokens', 'key', 'author', 'iban']) assert.ok(!usual.has(name), name)
    assert.ok(new HiddenFields(['contraseña']).has('nuevaContraseña'))
    assert.ok(!new HiddenFields(false).has('password'))
    for (const bad of ['iban', [''], [1], true])
      assert.throws(() => new HiddenFields(bad as never), { code: 'option-invalid' })
  })

  it('are found wherever a value or a text has them', () => {
    const fields = { password: 'a "b\' s3cr3t\\', credentials: { a: ['}', 's3cr3t'] }, user: 'ada' }
    const map = new Map(Object.entries(fields))
    const headers = [['Authorization', 's3cr3t'], { name: 'Cookie', value: 's3cr3t' }, ['From', 'ada']]
    for (const value of [
      ...[headers, JSON.stringify(headers), inspect(headers)],
      ...['user[password]=s3cr3t&a=ada', 'user%5Bpassword%5D=s3cr3t&a=ada'],
      ...[[{ fields }], map, [...map], new Set([fields]), new Error('no', { cause: fields })],
      ...[JSON.stringify(fields), JSON.stringify(JSON.stringify(fields)), inspect(map)],
      inspect(fields, { colors: true }),
      new URL('https://example.com/?token=s3cr3t&user=ada'),
      'Authorization: Bearer s3cr3t\nFrom: ada',
      'ada sent {"token":"s3cr3t',
    ]) {
      const shown = inspect(usual.inValue(value), { depth: 9, showHidden: true })
      assert.doesNotMatch(shown, /s3cr3t/)
      assert.match(shown, /ada/)
    }
  })

  it('leave the rest as it is', () => {
    const texts = [
      'reset-password:42',
      'resetPassword: timed out',
      '{"token":"[hidden]"}',
      'token=[hidden]',
      '["token","a"]',
      '[["token","a","b"]]',
      '{"token":"[hid… [+9]',
      '["Your password:","a"]',
    ]
    const value = { texts, at: new Date(0), bytes: Uint8Array.of(1), id: 1n, token: null }
    assert.deepEqual(usual.inValue(value), value)
  })
})
