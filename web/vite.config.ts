import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';

// The API of a running server while developing; the built page asks where it came from.
const server = process.env.FLAMELAKE_URL ?? 'http://127.0.0.1:4040';
const proxy = Object.fromEntries(
  [
    '/querier.v1.QuerierService',
    '/push.v1.PusherService',
    '/adhocprofiles.v1.AdHocProfileService',
    '/ingest',
    '/pyroscope',
    '/prometheus',
    '/api',
    '/auth',
    '/ready',
  ].map((path) => [path, { target: server }]),
);

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data: blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'self'";

export default defineConfig({
  // Relative addresses: the page works below any path of a proxy.
  base: './',
  plugins: [react()],
  server: { proxy },
  // The policy that the server sends (crates/services/web), so that a breach of it is seen early.
  preview: { proxy, headers: { 'Content-Security-Policy': POLICY } },
  build: {
    target: 'es2022',
    rollupOptions: { input: ['index.html', 'admin.html'] },
    modulePreload: { polyfill: false },
    // The policy of the page allows no data: in scripts and styles.
    assetsInlineLimit: 0,
    reportCompressedSize: true,
    // The limit that counts is on compressed bytes, in scripts/compress.mjs.
    chunkSizeWarningLimit: 600,
  },
});
