CREATE TABLE users (name text PRIMARY KEY, token text, credit int DEFAULT 0, settings jsonb DEFAULT '{}');
CREATE TABLE shows (title text PRIMARY KEY, seats int);
CREATE TABLE tickets (id serial PRIMARY KEY, show text, owner text, sold_at timestamptz DEFAULT now());
CREATE TABLE vouchers (code text PRIMARY KEY, worth int, used boolean DEFAULT false);
