/** The rule that takes secrets out of lines and errors, and the hook that comes before it. */
import assert from 'node:assert/strict'
import { Console } from 'node:console'
import { Writable } from 'node:stream'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { fc } from '../../test/support/seeded-properties.ts'
import { CardumenError } from './cardumen-error.ts'
import { type Redact, Redaction, withoutHook, withoutSecrets } from './redaction.ts'

function tableOf(rows: unknown): string {
  let text = ''
  const stdout = new Writable({
    write(chunk, _, done) {
      text += String(chunk)
      done()
    },
  })
  new Console({ stdout, colorMode: true }).table(rows)
  return text
}

class Login {
  readonly held: string
  constructor(held: string) {
    this.held = held
  }
}

describe('the rule for a text', () => {
  const name = fc.constantFrom('token', 'password', 'accessToken', 'DB_PASSWORD', 'x-api-key', 'client_secret')
  /** No form has these characters of its own. */
  const telling = /[QZ密]/
  const secretOf = (units: string): fc.Arbitrary<string> =>
    fc.string({ unit: fc.constantFrom(...units.split('')), maxLength: 120 }).map((middle) => `Q7${middle}Z`)
  type Form = (name: string, secret: string) => string
  const unquoted = fc.constantFrom<Form>(
    ...[':', ': ', ' : ', '=', ' = ', ' := ', ' => '].map(
      (gap): Form =>
        (key, secret) =>
          `${key}${gap}${secret} user=ada`,
    ),
    (key, secret) => `Invalid ${key}: ${secret}\nada`,
    (key, secret) => `https://example.com/?${key}=${secret}&user=ada`,
    (key, secret) => `curl --${key} ${secret} --user ada`,
    (key, secret) => `<${key}>${secret}</${key}><user>ada</user>`,
    (key, secret) => JSON.stringify([`${key}=${secret}`, 'ada']),
  )
  const quoted = fc.constantFrom<Form>(
    (key, secret) => JSON.stringify({ [key]: secret, user: 'ada' }, undefined, 2),
    (key, secret) => JSON.stringify(JSON.stringify({ [key]: secret, user: 'ada' })),
    (key, secret) => inspect({ [key]: secret, user: 'ada' }, { breakLength: 20, colors: true }),
    (key, secret) => inspect({ [key]: new Login(secret), user: 'ada' }, { breakLength: 20 }),
    (key, secret) => inspect({ [key]: new Map([[secret, [secret]]]), user: 'ada' }),
    (key, secret) => inspect({ [key]: Object.assign(Object.create(null), { secret }), user: 'ada' }),
    (key, secret) => inspect(new Map([[key, secret]]).set('user', 'ada')),
    (key, secret) => tableOf([{ user: 'ada', [key]: secret }, { [key]: secret }]),
    (key, secret) => tableOf({ [key]: secret, user: 'ada' }),
    (key, secret) => tableOf(new Map([[key, secret]]).set('user', 'ada')),
  )
  const line = fc.oneof(
    fc.tuple(unquoted, name, secretOf('QZ密a0-_.+/=@!#$%')),
    fc.tuple(quoted, name, secretOf('QZ密a0 \n\\"\'`{}[],:=')),
  )

  it('leaves no part of a named secret, keeps its neighbour, and changes nothing the second time', async () => {
    const holds = fc.property(line, ([form, key, secret]) => {
      const shown = withoutHook.ofLine(form(key, secret))
      assert.doesNotMatch(shown, telling)
      assert.match(shown, /ada/)
      assert.equal(withoutHook.ofLine(shown), shown)
    })
    await fc.assert(holds, { numRuns: 1_000 })
  })

  it('leaves no part of a secret in a text that was cut', async () => {
    const holds = fc.property(quoted, name, secretOf('QZ a\\"\''), fc.nat(), (form, key, secret, at) => {
      const whole = form(key, secret)
      const cut = whole.slice(0, at % whole.length).replace(/\p{Cc}\[?\d*$/u, '')
      assert.doesNotMatch(withoutHook.ofLine(cut), telling)
    })
    await fc.assert(holds, { numRuns: 300 })
  })

  it('changes no text that lacks the name of a secret', async () => {
    const piece = fc.constantFrom(...'user tokens key : = " \' \\ { [ │ \n -- 12 < > Bearer'.split(' '), ' ')
    const holds = fc.property(fc.array(piece, { maxLength: 30 }), (pieces) => {
      const text = pieces.join('')
      assert.equal(withoutSecrets(text), text)
    })
    await fc.assert(holds, { numRuns: 300 })
  })

  it('keeps the reason after a complaint, and what is not a secret', () => {
    for (const text of [
      'Invalid token: signature has expired',
      'Error: Invalid token: expired\n    at verify (file:///app/token.ts:3:9)',
      'Invalid API key: JWT malformed',
      'Could not refresh the token: 401 Unauthorized',
      'Invalid password: must have 8 characters',
      'Unexpected token: }',
      'resetPassword: timed out',
      'The run "reset-password:42" has ended.',
      'Pass --token to the command.',
      'cardumen join <token> --host b',
      '{ hasToken: false, secret: null }',
      'app.1700000000000.d41d8cd98f00b204e9800998ecf8427e.js',
    ])
      assert.equal(withoutSecrets(text), text)
  })

  it('hides what may be a value, and as much as may belong to it', () => {
    const callback = `b3JkZXI.1800000000000.${'aZ-_'.repeat(8)}`
    for (const [text, shown] of [
      ['Invalid token: sk_live_4f9a for the user 7', 'Invalid token: [hidden] for the user 7'],
      ['Invalid token: Bearer abc', 'Invalid token: [hidden]'],
      ['Invalid API key: sk_live_4f9a', 'Invalid API key: [hidden]'],
      ['Wrong password: swordfish', 'Wrong password: [hidden]'],
      ['Login failed with password: correct horse', 'Login failed with password: [hidden]'],
      ['password = correct horse, user = ada', 'password = [hidden], user = ada'],
      ['password=true-love,really', 'password=[hidden]'],
      ["[ 'Host', 'h', 'Authorization', 'Basic YTpi' ]", "[ 'Host', 'h', 'Authorization', '[hidden]' ]"],
      ['["set-cookie","sid=1","X-Api-Key","k"]', '["set-cookie","[hidden]","X-Api-Key","[hidden]"]'],
      ['/in?next=%2Freset%3Ftoken%3D4f9a&a=1', '/in?next=%2Freset%3Ftoken%3D[hidden]&a=1'],
      ["auth: 'ada:swordfish'", "auth: '[hidden]'"],
      ["ALTER ROLE ada PASSWORD 'sword fish'", "ALTER ROLE ada PASSWORD '[hidden]'"],
      ["ALTER ROLE ada PASSWORD 'it''s a fish' LOGIN", "ALTER ROLE ada PASSWORD '[hidden]' LOGIN"],
      ['password="say ""fish"" twice" user=ada', 'password="[hidden]" user=ada'],
      ['accessToken: swordfish', 'accessToken: [hidden]'],
      ['Cookie: _ga=1; sid=2', 'Cookie: [hidden]'],
      ['cardNumber: 4242 4242 4242 4242, cvv:123', 'cardNumber: [hidden], cvv:[hidden]'],
      ['sent Bearer sk_live_4f9a71c2', 'sent Bearer [hidden]'],
      ['got eyJhbGciOiJIUzI1.eyJzdWIi.c2ln.', 'got [hidden].'],
      ['a -----BEGIN RSA PRIVATE KEY-----\nMIIE\n-----END RSA PRIVATE KEY----- b', 'a [hidden] b'],
      ['│ (index) │ a │ token │\n│ 0 │ a│b │ c │', '│ (index) │ a │ token │\n│ 0 │ [hidden] │ [hidden] │ [hidden] │'],
      [`POST /hooks/${callback}?a=1`, 'POST /hooks/b3JkZXI.1800000000000.…?a=1'],
      [callback.replace(/\d{13}/, 'never'), 'b3JkZXI.never.…'],
    ] as const)
      assert.equal(withoutSecrets(text), shown)
  })

  it('finds a secret at the end of a long text, whatever that repeats', () => {
    const starts = ['', 'token', 'token: ', 'token=', 'token: {', '│ token │\n', '[["token",']
    const units = [
      ...['a', ' ', '\\', '"', '[', '│', ',', '&', '\n', '.1', '://a:', 'eyJ', '<token>', '--token ', 'token: '],
      ...[
        'no token: a ',
        'token=1 ',
        'token=<',
        "token: 'a' +\n",
        'Bearer ',
        '-----BEGIN PRIVATE KEY',
        '\u001B[',
        '\u001B]',
      ],
    ]
    // A quadratic search would not end within the time that a test may take.
    for (const unit of units)
      for (const start of unit.length > 2 ? [''] : starts) {
        const shown = withoutSecrets(`${start}${unit.repeat(200_000 / unit.length)}\npassword=s3cr3t`)
        assert.ok(!shown.includes('s3cr3t'), JSON.stringify([start, unit]))
      }
  })
})

describe('the rule for an error', () => {
  const whole = (error: Error): string => inspect(error, { depth: 12, showHidden: true })

  it('reaches its message, stack, fields and causes, and keeps the rest', () => {
    const fields = {
      status: 503,
      url: 'https://ada:s3cr3t@example.com/?token=s3cr3t&page=2',
      sent: [new Map([['Cookie', 's3cr3t']]), [['x-api-key', 's3cr3t']], { name: 'token', value: 's3cr3t' }],
      rawHeaders: ['Host', 'example.com', 'set-cookie', 's3cr3t'],
      seen: new Set(['password=s3cr3t']),
    }
    const inner = new SuppressedError(new Error('token:s3cr3t'), { password: 's3cr3t' })
    const error = Object.assign(new AggregateError([inner], 'token="s3cr3t', { cause: 'jwt = s3cr3t' }), fields)
    const shown = withoutHook.ofError(error) as typeof error
    assert.doesNotMatch(whole(shown), /s3cr3t/)
    assert.deepEqual([shown.status, shown.url], [503, 'https://ada:…@example.com/?token=[hidden]&page=2'])
    assert.match(String(shown.stack), /^AggregateError: token="\[hidden\]"\n +at /)
    assert.match(error.message, /s3cr3t/)
  })

  it('gives a hook each text and number with its field, and puts a changed message into the stack', () => {
    const hook: Redact = (text, { field }) => (field === 'message' || field === 'account' ? 'gone' : text)
    const cause = Object.assign(new Error('to ada'), { payee: { account: [4_711] }, status: 402 })
    const shown = new Redaction(hook).ofError(new Error('from ada', { cause }))
    assert.doesNotMatch(whole(shown), /(from|to) ada|4711/)
    assert.deepEqual({ ...(shown.cause as object) }, { payee: { account: ['gone'] }, status: 402 })
  })

  for (const [what, hook] of Object.entries<(text: string) => unknown>({
    throws: (text) => assert.fail(text),
    'returns nothing': () => undefined,
    rejects: (text) => Promise.reject(new Error(text)),
  }))
    it(`keeps no text, but the kind of the error, if the hook ${what}`, () => {
      const redaction = new Redaction(hook as Redact)
      const shown = redaction.ofError(
        new CardumenError('timed-out', 'to Lovelace', { executed: 'yes' }),
      ) as CardumenError
      assert.deepEqual([shown.name, shown.code, shown.executed], ['CardumenError', 'timed-out', 'yes'])
      assert.doesNotMatch(whole(shown), /Lovelace/)
      assert.match(redaction.ofLine('to Lovelace'), /^\[hidden, since redact [a-z ]+\]$/)
    })
})
