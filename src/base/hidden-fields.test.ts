/** Which fields are hidden, in values and in texts that quote them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { fc } from '../../test/support/seeded-properties.ts'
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
    const flat = ['From', 'ada', 'X-Api-Key', 's3cr3t']
    for (const value of [
      ...[flat, JSON.stringify(flat), inspect(flat)],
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
      '{"kind":"access-token","user":"ada"}',
      '[["token","a","b"]]',
      '{"token":"[hid… [+9]',
      '["Your password:","a"]',
    ]
    const value = { texts, at: new Date(0), bytes: Uint8Array.of(1), id: 1n, token: null }
    assert.deepEqual(usual.inValue(value), value)
  })
})

describe("a program's log", () => {
  const shown = (value: string, line: string): string => usual.withVariables({ MODEL: value }).inText(line)
  const hex = (unit: string): string => unit.charCodeAt(0).toString(16).padStart(4, '0')
  const octal = (text: string): string =>
    Array.from(Buffer.from(text), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('')
  const inShell = (text: string, quote = `'\\''`): string => `'${text.replaceAll("'", quote)}'`
  const forms: readonly ((value: string) => string)[] = [
    (value) => `MODEL=${value}`,
    (value) => `+ MODEL=${inShell(value)}`,
    (value) => `+ env ${inShell(`MODEL=${value}`)}`,
    (value) => `MODEL=${inShell(value, `'"'"'`)}`,
    (value) => `declare -x MODEL="${value.replaceAll(/["\\$`]/g, '\\$&')}"`,
    (value) => `MODEL=${value.replaceAll(/\W/gu, '\\$&')}`,
    (value) => `MODEL=$'${value.replaceAll(/['\\]/g, '\\$&').replaceAll(/[^ -~]/gu, octal)}'`,
    (value) => JSON.stringify({ MODEL: value }),
    (value) => JSON.stringify({ MODEL: value }).replaceAll(/[^ -~]/g, (unit) => `\\u${hex(unit)}`),
    (value) => JSON.stringify(JSON.stringify({ MODEL: value })),
    (value) => JSON.stringify([`N=4\nMODEL=${value}`]),
    (value) => inspect({ MODEL: value }, { breakLength: Infinity }),
    (value) => `?${new URLSearchParams({ MODEL: value }).toString()}`,
    (value) => `<env MODEL="${value.replaceAll(/["&<]/g, (each) => `&#${each.charCodeAt(0)};`)}"/>`,
  ]
  const form = fc.constantFrom(...forms)
  /** No form has these characters of its own. */
  const telling = /[QZ密]/
  const unit = fc.constantFrom(...'QZQZ密ñ😀 \t\n\\"\'`$%&+,;=}n2'.split(/(?:)/u))
  const value = fc.string({ unit, minLength: 6, maxLength: 30 })

  it('shows no part of a variable, however it is quoted or escaped, and keeps what follows', async () => {
    const holds = fc.property(value, form, (secret, quoted) => {
      const line = shown(secret, `${quoted(secret)} accuracy=0.93`)
      assert.doesNotMatch(line, telling)
      assert.ok(line.endsWith(' accuracy=0.93'), line)
    })
    await fc.assert(holds, { numRuns: 2_000 })
  })

  it('shows no part of a variable that was cut', async () => {
    const holds = fc.property(value, value, form, (start, lost, quoted) => {
      assert.doesNotMatch(shown(`QZQZQZ${start}${lost}`, quoted(`QZQZQZ${start}…`)), telling)
    })
    await fc.assert(holds, { numRuns: 500 })
  })

  it('keeps what follows a word or a quote that only begins like a variable', async () => {
    const word = fc.string({ unit: fc.constantFrom('Q', 'Z', '-', '.', '密'), minLength: 1 })
    const holds = fc.property(value, word, form, (own, other, quoted) => {
      const line = shown(`resnet${own}!`, `${quoted(`resnet${other}`)} accuracy=0.93`)
      assert.doesNotMatch(line, telling)
      assert.ok(line.endsWith(' accuracy=0.93'), line)
    })
    await fc.assert(holds, { numRuns: 500 })
  })

  it('hides a variable whose lines a shell has joined', async () => {
    const key = '-----BEGIN KEY-----\nMIIE\nAQAB\n-----END KEY-----\n'
    assert.equal(shown(key, 'MODEL=-----BEGIN KEY----- MIIE AQAB -----END KEY----- ok=1'), 'MODEL=[hidden] ok=1')
    assert.equal(shown('{\n  "pin": 1234\n}', 'MODEL={ "pin": 1234 } ok=1'), 'MODEL=[hidden] ok=1')
    const join = fc.constantFrom([/\s+/g, ' '] as const, [/\n/g, ' '] as const, [/\n/g, ''] as const)
    const holds = fc.property(value, join, (middle, [gap, filler]) => {
      const secret = `Q${middle}Z`
      assert.equal(shown(secret, `MODEL=${secret.replaceAll(gap, filler)} ok=1`), 'MODEL=[hidden] ok=1')
    })
    await fc.assert(holds, { numRuns: 500 })
  })

  it('hides a text that differs from the variable to the end of its word or quote', () => {
    for (const [line, expected] of [
      ['MODEL=resnet-18 accuracy=0.93', 'MODEL=[hidden] accuracy=0.93'],
      ['MODEL=resnet-50 accuracy=0.93', 'MODEL=[hidden] accuracy=0.93'],
      ['MODEL=resnet-18|accuracy=0.93', 'MODEL=[hidden]|accuracy=0.93'],
      ['MODEL=resnet-18,accuracy=0.93', 'MODEL=[hidden],accuracy=0.93'],
      ['{"MODEL":"resnet-18 \\"b\\" c","accuracy":0.93}', '{"MODEL":"[hidden]","accuracy":0.93}'],
      ['MODEL=resnet-18 MODEL=resnet-50 wide.', 'MODEL=[hidden] MODEL=[hidden].'],
      ["MODEL='resnet-18 and no end", "MODEL='[hidden]"],
      ['MODEL=vgg-16 accuracy=0.93', 'MODEL=vgg-16 accuracy=0.93'],
    ] as const)
      assert.equal(shown('resnet-50 wide', line), expected)
  })
})
