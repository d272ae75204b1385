/** Every text of the theme, in both languages. */

export type Language = 'en' | 'es'

/** Takes a route or an address. */
export function languageOf(path: string): Language {
  return /\.es\.(?:md|html)(?:#|$)/.test(path) ? 'es' : 'en'
}

const en = {
  description: 'Durable workflows, queues, objects, locks and calls for Node.',
  skip: 'Skip to content',
  menu: 'Menu',
  sections: 'Sections',
  pages: 'Pages',
  outline: 'On this page',
  neighbours: 'Previous and next page',
  previous: 'Previous',
  next: 'Next',
  dark: 'Dark theme',
  otherLanguage: 'In Spanish',
  search: 'Search',
  placeholder: 'A task, a name or an error code',
  close: 'Close',
  results: 'Results',
  loading: 'Loading…',
  hint: '↑ ↓ to choose, Enter to open, Esc to close',
  nothing: 'No page matches. Try other words.',
  unavailable: 'The search could not be loaded. Check your connection and reload the page.',
  copy: 'Copy',
  copied: 'Copied',
  permalink: 'Link to',
  markdown: 'This page as Markdown',
  notFound: 'This page does not exist',
  home: 'Go to the home page',
}

const es: typeof en = {
  description: 'Flujos de trabajo duraderos, colas, objetos, cerrojos y llamadas para Node.',
  skip: 'Saltar al contenido',
  menu: 'Menú',
  sections: 'Secciones',
  pages: 'Páginas',
  outline: 'En esta página',
  neighbours: 'Página anterior y siguiente',
  previous: 'Anterior',
  next: 'Siguiente',
  dark: 'Tema oscuro',
  otherLanguage: 'En inglés',
  search: 'Buscar',
  placeholder: 'Un tema o un algoritmo',
  close: 'Cerrar',
  results: 'Resultados',
  loading: 'Cargando…',
  hint: '↑ ↓ para elegir, Intro para abrir, Esc para cerrar',
  nothing: 'Ninguna página coincide. Prueba con otras palabras.',
  unavailable: 'No se pudo cargar la búsqueda. Revisa tu conexión y recarga la página.',
  copy: 'Copiar',
  copied: 'Copiado',
  permalink: 'Enlace a',
  markdown: 'Esta página en Markdown',
  notFound: 'Esta página no existe',
  home: 'Ir al inicio',
}

export const words = { en, es }
