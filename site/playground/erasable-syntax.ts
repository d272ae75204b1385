/**
 * Refuses the TypeScript that Node cannot run, so that a solution which works in the browser also works with the command.
 *
 * Sucrase has no option for this: it compiles an enum, and drops a namespace with all that is in it. So this file reads the tokens of its parser.
 */
import { transform } from 'sucrase/dist/index.js'
import { parse } from 'sucrase/dist/parser/index.js'
import { erasureRefused } from '../../src/lab/course/counted-script.ts'

const modifier = /^(?:public|private|protected|readonly|override)$/
const valueKeyword = /^(?:const|let|var|function|class|enum)$/
const name = /^[\p{ID_Start}$_]/u
/** After one of these, `<` can only begin an assertion or the type parameters of a function. */
const beforeExpression = /^(?:[-+*/%&|^~?:;,([{=<>]+|\.\.\.|return|throw|yield|await|typeof|void|case|in)$/

/** Returns the code as JavaScript. @throws an error with `loc.line`. */
export function withTypesErased(code: string, options: Parameters<typeof transform>[1]): string {
  // A syntax error comes first, and only this call gives its line.
  const script = transform(code, options).code
  const start = firstNotErasable(code)
  if (start === undefined) return script
  throw Object.assign(new Error(erasureRefused), { loc: { line: code.slice(0, start).split('\n').length } })
}

/** Returns its offset in the code. */
function firstNotErasable(code: string): number | undefined {
  const { tokens, scopes } = parse(code, false, true, false)
  const words = tokens.map(({ start, end }) => code.slice(start, end))
  const wordAt = (at: number): string => words[at] ?? ''

  function isRefusedValue(at: number): boolean {
    const [before, word, next] = [wordAt(at - 1), wordAt(at), wordAt(at + 1)]
    if (word === 'enum') return name.test(next) && wordAt(at + 2) === '{'
    if (word === 'import') return name.test(next) && wordAt(at + 2) === '='
    if (word === 'export') return next === '=' && before !== '.'
    if (!modifier.test(word) || !/^[(,]$/.test(before)) return false
    return name.test(next) && !/^(?:as|satisfies|in|instanceof)$/.test(next)
  }

  function isAssertion(at: number): boolean {
    if (wordAt(at) !== '<' || tokens[at - 1]?.isType === true || !beforeExpression.test(wordAt(at - 1))) return false
    // A method may be named like a keyword.
    if (/^\??\.$/.test(wordAt(at - 2))) return false
    const end = tokens.findIndex(({ isType }, index) => index > at && !isType)
    return !scopes.some((scope) => scope.isFunctionScope && [at, end].includes(scope.startTokenIndex))
  }

  function isRefusedNamespace(at: number): boolean {
    if (!/^(?:namespace|module)$/.test(wordAt(at)) || wordAt(at - 1) === 'declare') return false
    if (!name.test(wordAt(at + 1)) || !/^[{.]$/.test(wordAt(at + 2))) return false
    if (wordAt(at) === 'module') return true
    let depth = 0
    for (const word of words.slice(words.indexOf('{', at))) {
      if (word === '{' || word === '${') depth++
      if (word === '}') depth--
      if (depth === 0) return false
      if (valueKeyword.test(word)) return true
    }
    return false
  }

  return tokens.find(({ isType }, at) => (isType ? isAssertion(at) || isRefusedNamespace(at) : isRefusedValue(at)))
    ?.start
}
