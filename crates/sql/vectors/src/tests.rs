use super::*;

const METRICS: [Metric; 3] = [Metric::Cosine, Metric::L2, Metric::Dot];

struct Random(u64);

impl Random {
    /// From -1 to 1.
    fn number(&mut self) -> f64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 11) as f64 / (1_u64 << 52) as f64 - 1.0
    }

    fn below(&mut self, end: usize) -> usize {
        ((self.number() + 1.0) / 2.0 * end as f64) as usize
    }

    fn vector(&mut self, dimensions: usize) -> Vec<f64> {
        (0..dimensions).map(|_| self.number()).collect()
    }

    /// Also tiny and huge vectors, zeros, equal numbers, and one number far above the others.
    fn odd_vector(&mut self, dimensions: usize) -> Vec<f64> {
        let scale = [1.0, 1.0, 1e-3, 1e30, 1e-90, 1e-170, 0.0][self.below(7)];
        let mut vector = if self.below(8) == 0 { vec![1.0; dimensions] } else { self.vector(dimensions) };
        if self.below(4) == 0 {
            vector[self.below(dimensions)] *= 1000.0;
        }
        vector.into_iter().map(|number| number * scale).collect()
    }
}

#[test]
fn distances_of_known_vectors() {
    let distances = METRICS.map(|metric| metric.distance(&[3.0, 0.0], &[3.0, 4.0]).unwrap());
    assert_eq!(distances, [0.4, 4.0, -9.0]);
}

#[test]
fn unfit_vectors_have_no_distance() {
    assert_eq!(Metric::L2.distance(&[1.0], &[1.0, 2.0]), Err(Unfit::Dimensions(1, 2)));
    assert_eq!(Metric::L2.distance(&[], &[]), Err(Unfit::Size(0)));
    assert_eq!(Metric::Dot.distance(&[1.0], &[1e39]), Err(Unfit::Number(1e39)));
    assert!(Metric::Dot.distance(&[f64::NAN], &[1.0]).is_err());
    assert_eq!(Metric::Cosine.distance(&[0.0], &[1.0]), Err(Unfit::Zero));
}

#[test]
fn bounds_hold_after_changes_and_removals() {
    let random = &mut Random(1);
    for (dimensions, changes) in [(1, 1500), (3, 1500), (384, 1500), (DIMENSIONS_MAX, 20)] {
        let (mut vectors, mut real) = (Vectors::new(dimensions), Vec::new());
        for _ in 0..changes {
            let position = if random.below(2) == 0 { real.len() } else { random.below(real.len()) };
            if position < real.len() && random.below(2) == 0 {
                vectors.swap_remove(position);
                real.swap_remove(position);
                continue;
            }
            real.resize(real.len().max(position + 1), Vec::new());
            real[position] = random.odd_vector(dimensions);
            vectors.set(position, &real[position]);
        }
        for metric in METRICS.repeat(8) {
            let query = match random.below(3) {
                0 => real[random.below(real.len())].clone(),
                _ => random.odd_vector(dimensions),
            };
            let found: Vec<_> = vectors.candidates(&query, metric).collect();
            assert!(found.is_sorted_by(|one, other| one < other));
            assert_eq!(found.len(), real.len());
            for (bound, position) in found {
                let distance = metric.distance(&real[position], &query).unwrap_or(f64::INFINITY);
                assert!(bound <= distance, "{metric:?} in {dimensions}: {bound} > {distance}");
            }
        }
    }
}

#[test]
fn search_reads_few_vectors() {
    let random = &mut Random(2);
    let real: Vec<_> = (0..5000).map(|_| random.vector(384)).collect();
    let mut vectors = Vectors::new(384);
    real.iter().enumerate().for_each(|(position, vector)| vectors.set(position, vector));
    for metric in METRICS {
        let query = random.vector(384);
        let mut distances: Vec<_> =
            real.iter().map(|vector| metric.distance(vector, &query).unwrap()).collect();
        distances.sort_by(f64::total_cmp);
        let read = vectors.candidates(&query, metric).take_while(|(bound, _)| *bound <= distances[9]).count();
        assert!((10..40).contains(&read), "{metric:?}: {read}");
    }
}
