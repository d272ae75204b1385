/**
 * Makes text safe to show: without secrets, and without characters that control a terminal or split a line.
 *
 * Names, values and errors contain whatever a program or its customers put there. Every exit (terminal, logs, spans,
 * HTTP answers, the console) passes its text through these functions, so the code that writes a message need not.
 * Redact before you shorten: the end of a secret cannot be recognised without its start.
 */

/** A capability, a join token, an invitation, and a URL's password, before its host or in its query. The first group that matches is kept. */
const secrets =
  /((?<![a-z])cap:|cap(?::|%3[Aa])(?=A[Q-Za-f]))[\w-]{16,}|((?:join|invite)(?::|%3[Aa]))eyJ[\w-]+|(:\/\/[^\s/:"]*:)[^\s/"]+(?=@)|([?&](?:ssl)?[Pp]assword=)(?:[^\s&"\\]|\\[^\s"])+/g
/**
 * The end of a callback token, whose form is `KEY.EXPIRY.SECRET`. A name such as `app.1700000000000.DIGEST` is told from it by
 * its last part, which is hexadecimal or has no capital letter.
 */
const callbackSecret = /(\.(?:never|\d{10,15})\.)(?![\dA-F]{32})(?=[\w-]{0,31}[A-Z])[\w-]{32}/g
/** Joiners are not among them, because emoji and several scripts need them. */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** Replaces each secret with "…". JSON stays valid. */
export function redacted(text: string): string {
  return withCallbackSecretsAs('…', text.replace(secrets, '$1$2$3$4…'))
}

/** Replaces the secret part of each callback token. */
export function withCallbackSecretsAs(replacement: string, text: string): string {
  return text.replace(callbackSecret, `$1${replacement}`)
}

/** Returns one line, with control characters spelt out as in JSON: `\n`, `\u001b`. One line of JSON keeps its value. */
export function visible(text: string): string {
  return text.replace(controls, escapeOf)
}

/** Like `visible`, but keeps line feeds and tabs. */
export function visibleLines(text: string): string {
  return text.replaceAll('\r\n', '\n').replace(controls, (each) => ('\n\t'.includes(each) ? each : escapeOf(each)))
}

/** One line without secrets or control characters. */
export function safeLine(text: string): string {
  return visible(redacted(text))
}

/** Text of several lines without secrets or control characters. */
export function safeText(text: string): string {
  return visibleLines(redacted(text))
}

function escapeOf(control: string): string {
  return shortEscapes[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** Joins the lines of a text, such as an error's message, for output that has room for only one. */
export function oneLine(text: string): string {
  return text.replaceAll(/[\t\n\r]+/g, ' ')
}
