/** Sucrase does not export its parser. Its CommonJS files load in Node too, and importing both from there keeps one copy in a bundle. */
declare module 'sucrase/dist/index.js' {
  export { transform } from 'sucrase'
}

declare module 'sucrase/dist/parser/index.js' {
  export { parse } from 'sucrase/dist/types/parser/index.js'
}
